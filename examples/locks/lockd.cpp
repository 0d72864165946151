// lockd: one node of the lock service. `lockd --help` lists its options.
#include <tally/serve.h>

#include "locks.h"

int main(int argc, char** argv) { return tally::serve(argc, argv, Locks()); }
