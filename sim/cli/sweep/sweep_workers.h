// Runs the seeds of a sweep in worker processes. If a run crashes or fails a CHECK, only its worker
// ends. The seed is reported as a failure, and a new worker takes the remaining seeds.
#pragma once

#include <functional>
#include <string>

#include "sim/cli/sweep/sweep.h"

namespace tally::tools {

struct WorkerHooks {
  std::function<void(const sim::RunResult&)> on_result;
  // Replaces `on_result` for a violation whose further runs the end of the sweep has cut short.
  std::function<void(const sim::RunResult&)> on_cut_result;
  std::function<bool()> should_stop;
  std::function<bool()> is_out_of_time;  // then seeds that seem stuck are reported as undecided
  std::function<void()> on_tick;         // at least five times a second
};

// Returns when all seeds are reported, or when it should stop. Prints the error, and returns false,
// if the workers cannot start. `sharing_problem` is that of the Trial.
bool run_workers(const SweepOptions& options, const std::string& sharing_problem,
                 const WorkerHooks& hooks);

}  // namespace tally::tools
