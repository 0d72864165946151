#include "sim/cli/runner/shared_runs.h"

#include <sys/wait.h>
#include <unistd.h>

#include <algorithm>

#include "sim/cli/output/output.h"
#include "sim/cli/runner/load.h"
#include "sim/cli/runner/supervisor.h"
#include "sim/world/stages.h"

namespace tally::tools {
namespace {

// The programs of all forks become children of the first process.
void reap_copies() {
  while (waitpid(-1, nullptr, WNOHANG | __WALL) > 0) {
  }
}

// Returns nullopt if the child has ended without a result.
std::optional<sim::RunResult> next_result(Child& child) {
  const std::optional<std::string> bytes = child.receive([] {
    reap_copies();
    return true;
  });
  return bytes ? std::optional(unpack_result(*bytes)) : std::nullopt;
}

// Calls `work` in the child that `fork` makes. Returns nullopt if there is none, or if it dies.
std::optional<sim::RunResult> result_of_fork(const sim::Subject& subject,
                                             const std::function<pid_t()>& fork,
                                             const std::function<sim::RunResult()>& work) {
  Child child(
      [&](Channel& parent) {
        begin_runs_for(parent, subject);
        parent.send(packed(work()));
        return kExitOk;
      },
      fork);
  std::optional<sim::RunResult> result = next_result(child);
  child.join();
  reap_copies();
  return result;
}

// No child process sends this text back, and under load it is slow to write.
sim::RunSpec without_history_text(sim::RunSpec spec) {
  spec.subject.run_flags.erase("--history");
  return spec;
}

uint64_t cpu_ns_with(const sim::Subject& subject) {
  return used_cpu_ns() + static_cast<uint64_t>(subject.forks.running_cpu_time().count());
}

}  // namespace

sim::RunResult SharedRuns::run(const sim::RunSpec& spec, uint64_t stage) {
  const uint64_t began_ns = cpu_ns_with(spec.subject);
  std::optional<sim::RunResult> result = run_shared(spec, stage);
  if (!problem_.empty()) forget_boot();
  // A copy may meet a limit that the run alone does not have.
  if (!result || result->is_unsupported()) result = run_from_nothing(spec);
  result->sharing_problem = problem_;
  result->cpu_ns = cpu_ns_with(spec.subject) - began_ns;
  return std::move(*result);
}

sim::RunResult SharedRuns::run_alone(const sim::RunSpec& spec) {
  const uint64_t began_ns = cpu_ns_with(spec.subject);
  sim::RunResult result = run_from_nothing(spec);
  result.cpu_ns = cpu_ns_with(spec.subject) - began_ns;
  return result;
}

sim::RunResult SharedRuns::run_from_nothing(const sim::RunSpec& spec) {
  const auto work = [&] { return run_here(scenario_, without_history_text(spec)); };
  if (!paused_) return work();
  sim::RunResult result = result_of_fork(spec.subject, spec.subject.forks.without_programs, work)
                              .value_or(unsupported_run("the simulator has failed: it has died"));
  result.seed = spec.seed;
  return result;
}

void SharedRuns::forget_boot() {
  end_middle();
  paused_.reset();
}

std::optional<sim::RunResult> SharedRuns::run_shared(const sim::RunSpec& spec, uint64_t stage) {
  if (!problem_.empty() || !last_common_stage(spec, spec)) return std::nullopt;
  if (!paused_ || !last_common_stage(paused_->spec(), spec)) {
    forget_boot();
    paused_ = std::make_unique<sim::World>(without_history_text(spec));
    if (auto result = run_to_stage(scenario_, paused_, 0)) return result;
  }
  if (!middle_ || last_common_stage(middle_->spec, spec) < middle_->stage) {
    if (stage == 0) return finish_in_fork(spec);
    start_middle();
  }
  if (!middle_) return std::nullopt;
  middle_->spec = spec;
  middle_->stage = std::max(middle_->stage, stage);
  middle_->child->send(packed(RunOrder{spec, middle_->stage}));
  std::optional<sim::RunResult> result = next_result(*middle_->child);
  if (!result) end_middle();
  return result;
}

std::optional<sim::RunResult> SharedRuns::finish_in_fork(const sim::RunSpec& spec) {
  return result_of_fork(
      spec.subject, [&] { return spec.subject.forks.with_programs(problem_); },
      [&] {
        paused_->switch_to(spec);
        return finish_run(scenario_, paused_);
      });
}

void SharedRuns::start_middle() {
  end_middle();
  const sim::Subject subject = paused_->spec().subject;
  const auto answer = [&](const RunOrder& order) {
    if (!paused_) _exit(kExitOk);  // an earlier run has ended before its stage
    paused_->switch_to(order.spec);
    std::optional<sim::RunResult> result =
        run_to_stage(scenario_, paused_, order.stage.value_or(0));
    if (!result) result = finish_in_fork(order.spec);
    if (!result) _exit(kExitEnvironment);
    return *result;
  };
  const auto serve = [&](Channel& parent) {
    serve_runs(subject, parent, answer);
    paused_.reset();
    return kExitOk;
  };
  auto child =
      std::make_unique<Child>(serve, [&] { return subject.forks.with_programs(problem_); });
  if (child->error().empty()) middle_ = Middle{std::move(child)};
}

void SharedRuns::end_middle() {
  if (!middle_) return;
  middle_->child->join();
  reap_copies();
  middle_.reset();
}

}  // namespace tally::tools
