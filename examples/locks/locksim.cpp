// locksim: simulates clusters of the lock service, and tries to break them. `locksim --help` lists
// its subcommands.
#include <tally/simulate.h>

#include "locks_workload.h"

int main(int argc, char** argv) { return tally::simulate(argc, argv, Locks(), locks_workload()); }
