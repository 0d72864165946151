// tallysim: the simulator for Tally clusters that replicate counters. See lib/simulate.h.
#include "lib/simulator/program.h"
#include "sim/server/server_level.h"

int main(int argc, char** argv) {
  tally::sim::enable_server_level();
  return tally::tools::simulate_tally(argc, argv, nullptr);
}
