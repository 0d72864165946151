// tallysim: the simulator for Tally clusters that replicate counters. See sim/api/simulate.h.
#include "sim/cli/program.h"
#include "sim/programs/open_cluster.h"
#include "sim/server/server_level.h"

int main(int argc, char** argv) {
  tally::sim::enable_server_level();
#ifndef TALLY_WITHOUT_PROGRAMS
  return tally::tools::simulate_tally(argc, argv, tally::sim::open_cluster);
#else
  return tally::tools::simulate_tally(argc, argv, nullptr);
#endif
}
