// Simulations run in a child process, because they may crash. Starting a process takes longer than
// a short simulation. So ChildRunner reuses the same process until a simulation fails.
#pragma once

#include <cstdint>
#include <functional>
#include <optional>
#include <utility>

#include "sim/cli/runner/child.h"
#include "sim/replay/scenario.h"

namespace tally::tools {

class ChildRunner {
 public:
  // A run that takes more than `wall_ns_max` nanoseconds of real time is reported as a crash.
  // Real programs have a ProgramsWatch instead.
  // The results take the expectations of `scenario` into account.
  explicit ChildRunner(uint64_t wall_ns_max, sim::Scenario scenario = {})
      : wall_ns_max_(wall_ns_max), scenario_(std::move(scenario)) {}
  ChildRunner(const ChildRunner&) = delete;
  ChildRunner& operator=(const ChildRunner&) = delete;
  ~ChildRunner() { stop(); }

  // Simulates `spec` in the child process, without a trace, and returns the result.
  // REQUIRES: all runs have the same subject.
  sim::RunResult run(const sim::RunSpec& spec);
  // The same in two steps. With a `stage`, real programs share a beginning, as in
  // SharedRuns::run().
  void begin(const sim::RunSpec& spec, std::optional<uint64_t> stage);
  sim::RunResult finish(const sim::RunSpec& spec);
  // A run ends as "unsupported" within a second after this has become true.
  std::function<bool()> is_cancelled = [] { return false; };
  bool shows_stacks = false;  // see show_crash_stacks()
  // Starts the child process, unless there is one. Call this before you run programs yourself.
  void start(const sim::Subject& subject);
  // Ends the child process, if there is one. Only then does its time count in used_cpu_ns().
  void stop();

 private:
  const uint64_t wall_ns_max_;
  const sim::Scenario scenario_;
  std::optional<Child> child_;
  bool is_reused_ = false;  // the child has had an earlier run
  bool is_busy_ = false;
};

}  // namespace tally::tools
