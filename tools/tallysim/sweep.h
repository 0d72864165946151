// `tallysim sweep`: simulates many seeds in parallel, and prints a summary.
//
// The runs are executed by several worker processes. If a run crashes or fails a CHECK (an
// assertion), only its worker process ends. The sweep reports the seed as a failure, and starts a
// new worker for the remaining seeds.
#pragma once

#include <cstdint>
#include <string>
#include <vector>

#include "sim/plan/scenario.h"

namespace tally::tools {

struct SweepOptions {
  uint64_t first_seed = 0;
  uint64_t last_seed = 0;  // the sweep includes this seed
  // A large range of seeds can be divided into parts that are simulated separately. These are the
  // first and last seed of the whole range, which the summary shows. first_seed and last_seed
  // describe only the part to simulate now.
  uint64_t whole_first_seed = 0;
  uint64_t whole_last_seed = 0;
  std::string shard;  // the part of a divided sweep, such as "3/8"; empty if not divided
  unsigned jobs = 1;
  uint64_t wall_ns_max = 0;  // stop after this much real time; 0 means no limit
  // The directory for the output files. If it is empty, no files are written. Each failed run is
  // saved there, so that it can be repeated. The results are written to sweep.json in the same
  // directory, or to a file such as sweep-3-8.json for part 3 of 8. The option `json` affects only
  // what is printed, not this file.
  std::string out_directory;
  bool json = false;
  bool stop_at_first = false;  // stop at the first violation
  std::string scenario_name;   // as given by the user; used to print commands that repeat a run
  sim::Scenario scenario;
  std::vector<std::string> assignments;
};

// Runs the sweep, prints the summary to stdout, and returns the exit code.
int sweep(const SweepOptions& options);

}  // namespace tally::tools
