// `tallysim run` and `tallysim replay`: run a single simulated cluster in this process, and report
// the verdict.
#pragma once

#include <cstdint>
#include <functional>
#include <string>
#include <vector>

#include "sim/cli/output/trace.h"
#include "sim/cli/runner/load.h"
#include "sim/replay/scenario.h"
#include "sim/world/world.h"

namespace tally::tools {

struct RunOptions {
  uint64_t seed = 0;
  bool seed_given = false;
  std::string argument;  // a seed or a scenario, until take_run_argument()
  std::string scenario;  // the name or file of a scenario; empty: random parameters and faults
  std::vector<std::string> assignments;
  std::string trace = "off";
  TraceFilter trace_filter;  // which lines of the trace to print; any filter turns the trace on
  std::string history;       // if not empty, write the history of client operations to this file
  std::string emit_plan;     // if not empty, write a scenario with all random choices to this file
  // If not empty, the run regularly prints a hash of everything that has happened so far, and also
  // after each event in this range FIRST..LAST. These hashes show where two runs begin to differ.
  std::string trail;
  bool prints_parameters = false;  // JSON always contains them
  bool traces_calls = false;
  std::string files;  // if not empty, save the files of the nodes in this directory
  std::string cores;  // the same for core files
  bool json = false;
};

// Returns run_flags() for these options.
std::string flags_of(const SubjectChoice& choice, const RunOptions& options);
// For --files and --cores: the first creates the directories, and the second follows the run. The
// first also refuses what only programs have. Each prints its error, and returns the exit code.
int prepare_files(const RunOptions& options, sim::RunSpec& spec);
int save_files(const RunOptions& options, const sim::World& world, const sim::RunResult& result);

// Returns the seed to use. A seed in `options` wins over a seed in `scenario`. The default is 1.
uint64_t seed_of(const RunOptions& options, const sim::Scenario& scenario);
// Calls load() and spec_of(), and returns their error.
std::string load_spec(const SubjectChoice& choice, const RunOptions& options, LoadedRun& loaded,
                      sim::RunSpec& spec);
// Returns a title for the run: the scenario's own description if it has one, and otherwise a text
// such as "a random run".
std::string run_title(const RunOptions& options, const sim::Scenario& scenario);

// A callback that shows the result of a run to the user, and returns the exit code. It is called
// even if a failed CHECK has ended the run. `wall_ns` is how long the run took in real time.
using ResultHandler =
    std::function<int(const sim::World& world, sim::RunResult& result, uint64_t wall_ns)>;
// Executes a run in this process, and passes the result to `on_result`. Returns the exit code that
// `on_result` returns.
int run_in_this_process(const sim::RunSpec& spec, const ResultHandler& on_result);

int run_command(const SubjectChoice& choice, const RunOptions& options);

// Implements `tallysim replay`. It takes a seed, a scenario, or a file with a saved failure. For a
// saved failure, the exit code is:
// - 0: the failure is gone.
// - 1: the failure happens again.
// - 4: inconclusive, because the replay differs too much from the original.
int replay_command(const SubjectChoice& choice, const RunOptions& options);

}  // namespace tally::tools
