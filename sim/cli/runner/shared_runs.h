// SharedRuns simulates real programs without repeating what their runs have in common (see
// sim/world/stages.h). It keeps one booted world paused in this process, and each run goes on in a
// fork. One more fork can pause in the middle of a run, and have forks of its own. So at most three
// copies of a cluster exist at a time.
//
// This is only a cache: every result is that of the run alone, but for cpu_ns and sharing_problem.
#pragma once

#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <utility>

#include "sim/cli/runner/child_runs.h"

namespace tally::tools {

// A remark for RunResult::sharing_problem.
inline std::string boots_anew_text(const std::string& problem) {
  return "every run boots anew, because " + problem;
}

// REQUIRES: the process has no other children, and has called begin_runs_for().
class SharedRuns {
 public:
  // `scenario` has the expectations, and must outlive this. With a `problem`, nothing is shared.
  explicit SharedRuns(const sim::Scenario& scenario, std::string problem = {})
      : scenario_(scenario), problem_(std::move(problem)) {}
  SharedRuns(const SharedRuns&) = delete;

  // Later runs will probably be the same as this one before `stage`.
  sim::RunResult run(const sim::RunSpec& spec, uint64_t stage = 0);
  // Simulates the run from nothing.
  sim::RunResult run_alone(const sim::RunSpec& spec);
  void forget_boot();

 private:
  // The fork that is paused in the middle.
  struct Middle {
    std::unique_ptr<Child> child;
    sim::RunSpec spec = {};
    uint64_t stage = 0;
  };

  std::optional<sim::RunResult> run_shared(const sim::RunSpec& spec, uint64_t stage);
  std::optional<sim::RunResult> finish_in_fork(const sim::RunSpec& spec);
  sim::RunResult run_from_nothing(const sim::RunSpec& spec);
  void start_middle();
  void end_middle();

  const sim::Scenario& scenario_;
  std::string problem_;
  std::unique_ptr<sim::World> paused_;
  std::optional<Middle> middle_;
};

}  // namespace tally::tools
