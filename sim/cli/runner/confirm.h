// A wrong emulation looks like a bug of the programs. These functions make the further runs that
// tell the two apart (see supervisor.h).
#pragma once

#include <functional>
#include <map>
#include <string>
#include <vector>

#include "sim/cli/runner/sweep_options.h"

namespace tally::tools {

using RunForResult = std::function<sim::RunResult(const sim::RunSpec&)>;

// How often violations with each fingerprint have come again, and were tried on the mild disk.
struct Repeats {
  int same = 0;
  int mild = 0;
};
using RepeatCounts = std::map<std::string, Repeats>;
// Is called before each further run of a violation, with the result that stands if that run is cut
// short. The message of this result says what has not been checked.
using OnInterim = std::function<void(sim::RunResult)>;

// Returns run(spec). A violation is repeated first, and becomes "unsupported" if
// the second run differs. On a harsh disk, its message gets harsh_disk_text(). If there is
// `run_shared`, it makes the first run. With `repeated`, neither known failures are repeated, nor
// those that have come again a few times.
sim::RunResult run_confirmed(const sim::RunSpec& spec, const RunForResult& run,
                             const RunForResult& run_shared = nullptr,
                             RepeatCounts* repeated = nullptr,
                             const OnInterim& on_interim = nullptr);

sim::RunSpec without_harsh_disk(sim::RunSpec spec);
// Says whether the failure with this fingerprint needs the harsh disk. `mild` is how the run ends
// without it. The text continues the violation's message.
sim::FailureText harsh_disk_text(const std::string& failure, const sim::RunResult& mild);

// Every shard, and every other command, makes the same run without faults.
inline constexpr uint64_t kCalmSeed = 1;

// Returns Subject::calm_test.
std::shared_ptr<const sim::TestRun> run_calm_test(const sim::Subject& subject);

struct Trial {
  int exit_code = 0;
  std::vector<sim::NodeActivity> activity = {};  // what the nodes have done
  std::string sharing_problem = {};              // see SharedRuns
  std::string failure = {};                      // why it has not passed, in whole lines
  std::string shown_failure = {};                // the same for the terminal
  bool has_passed = false;                       // and not merely with a known failure
  bool stops_sweep = true;                       // if it has failed
  std::shared_ptr<const sim::TestRun> calm_test = {};
};

// Runs the programs twice without faults: from nothing, and from a copy of their boot. They must
// pass, and repeat. --for and `is_interrupted` end the runs early, but a violation that the first
// run has found still stands.
Trial try_without_faults(const SweepOptions& options, const std::function<bool()>& is_interrupted);

}  // namespace tally::tools
