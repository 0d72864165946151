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
  // The first and last seed of the whole sweep, for the summary. They differ from first_seed and
  // last_seed only if this job runs just one part of a larger sweep.
  uint64_t whole_first_seed = 0;
  uint64_t whole_last_seed = 0;
  std::string shard;  // the part of a divided sweep, such as "3/8"; empty if not divided
  unsigned jobs = 1;
  uint64_t wall_ns_max = 0;  // stop after this much real time; 0 means no limit
  // The directory for the sweep's output files. The sweep saves each failed run there, so that it
  // can be repeated. It also writes its JSON output there, even if `json` is false. If this is
  // empty, no files are written.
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
