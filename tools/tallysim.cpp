// tallysim: the simulator for Tally clusters that replicate counters. See lib/simulate.h.
#include "lib/simulate.h"

int main(int argc, char** argv) { return tally::simulate(argc, argv); }
