// tallysim: the simulator for Tally clusters that replicate counters. See lib/simulate.h.
#include "lib/simulate.h"
#include "sim/server/server_level.h"

int main(int argc, char** argv) {
  tally::sim::enable_server_level();
  return tally::simulate(argc, argv);
}
