// What the user has asked of a sweep.
#pragma once

#include <cstdint>
#include <string>
#include <vector>

#include "sim/cli/runner/load.h"
#include "sim/replay/scenario.h"

namespace tally::tools {

struct SweepOptions {
  sim::Subject subject;
  SubjectChoice choice;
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
  std::string junit_file;  // empty for none
  uint64_t shrink_ns = 0;  // the real time for shrinking all violations; needs `out_directory`
  uint64_t progress_ns = 30'000'000'000;  // between two lines of progress in a log
  bool json = false;
  bool is_verbose = false;
  bool stop_at_first = false;  // stop at the first violation
  std::string scenario_name;   // as given by the user; used to print commands that repeat a run
  sim::Scenario scenario;
  std::vector<std::string> assignments;
};

}  // namespace tally::tools
