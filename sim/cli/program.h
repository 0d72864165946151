// The command line of a simulator, for any Subject. The functions of sim/api/simulate.h call it.
#pragma once

#include <cstddef>
#include <string>
#include <vector>

#include "sim/plan/subject.h"

namespace tally::tools {

struct Program {
  sim::Subject subject;
  // Null if the program has no --cluster.
  sim::OpenCluster open_cluster = nullptr;
  // Null if it has no subcommand `dump` (see dump_paths()).
  std::string (*dump)(const std::vector<std::string>& paths, size_t& problem_count) = nullptr;
  bool has_check = true;
};

// Runs the program, flushes stdout, and returns the exit code. If the output could not be written,
// the exit code reports a failure.
int run_and_flush(int argc, char** argv, const Program& program);

// The main function of tallysim. `open_cluster` is null if this computer cannot run real programs.
int simulate_tally(int argc, char** argv, sim::OpenCluster open_cluster);

}  // namespace tally::tools
