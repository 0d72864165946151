// Simulations run in a child process, because they may crash. Starting a process takes longer than
// a short simulation. So ChildRunner reuses the same process until a simulation fails.
#pragma once

#include <sys/types.h>

#include <cstdint>
#include <functional>
#include <optional>
#include <utility>

#include "lib/simulator/child.h"

namespace tally::tools {

class ChildRunner {
 public:
  // A run that takes more than `wall_ns_max` nanoseconds of real time is reported as a crash.
  // Real programs have a ProgramsWatch instead.
  // The reports take the expectations of `scenario` into account.
  explicit ChildRunner(uint64_t wall_ns_max, sim::Scenario scenario = {})
      : wall_ns_max_(wall_ns_max), scenario_(std::move(scenario)) {}
  ChildRunner(const ChildRunner&) = delete;
  ChildRunner& operator=(const ChildRunner&) = delete;
  ~ChildRunner() { stop(); }

  // Simulates `spec` in the child process, without a trace, and returns the report.
  // REQUIRES: all runs have the same subject.
  sim::SeedReport run(const sim::RunSpec& spec);
  // The same in two steps. With a `stage`, real programs share a beginning, as in
  // SharedRuns::run().
  void begin(const sim::RunSpec& spec, std::optional<uint64_t> stage);
  sim::SeedReport finish(const sim::RunSpec& spec);
  // A run of real programs ends as "unsupported" within a second after this has become true.
  std::function<bool()> is_cancelled = [] { return false; };
  // Ends the child process, if there is one, and returns its exit status from waitpid().
  // cpu_ns(RUSAGE_CHILDREN) includes the child's CPU time only after this call.
  int stop();

 private:
  void start(const sim::Subject& subject);

  const uint64_t wall_ns_max_;
  const sim::Scenario scenario_;
  pid_t pid_ = -1;   // -1 while there is no child process
  int socket_ = -1;  // carries requests to the child, and reports back
  // True if the child only holds programs, whose time counts as its own if it ends them itself.
  bool can_end_itself_ = false;
};

}  // namespace tally::tools
