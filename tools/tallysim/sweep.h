// `tallysim sweep`: simulates many seeds in parallel, and prints a summary.
//
// The runs are executed by several worker processes. If a run crashes or fails a CHECK (an
// assertion), only its worker process ends. The sweep reports the seed as a failure, and starts a
// new worker for the remaining seeds.
#pragma once

#include <cstdint>
#include <string>
#include <vector>

#include "sim/replay/scenario.h"

namespace tally::tools {

struct SweepOptions {
  sim::Subject subject;
  std::string cluster_flag;  // the value of --cluster, for printed commands
  uint64_t first_seed = 0;
  uint64_t last_seed = 0;  // the sweep includes this seed
  // A large sweep can be split among several jobs. Each job runs only some of the seeds, but its
  // summary also shows the whole range. These two fields hold that range.
  uint64_t whole_first_seed = 0;
  uint64_t whole_last_seed = 0;
  std::string shard;  // the part of a divided sweep, such as "3/8"; empty if not divided
  unsigned jobs = 1;
  uint64_t wall_ns_max = 0;  // stop after this much real time; 0 means no limit
  // The directory in which the failed runs and the results are saved, or empty to write no files.
  // The results are saved as JSON, even without --json.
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
