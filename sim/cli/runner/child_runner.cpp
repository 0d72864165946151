#include "sim/cli/runner/child_runner.h"

#include "core/check.h"
#include "sim/cli/output/output.h"
#include "sim/cli/runner/shared_runs.h"
#include "sim/cli/runner/supervisor.h"

namespace tally::tools {

void ChildRunner::stop() {
  // An idle child may hold programs, whose time counts as its own if it ends them itself.
  if (child_ && !is_busy_) child_->join();
  child_.reset();
}

sim::RunResult ChildRunner::run(const sim::RunSpec& spec) {
  begin(spec, std::nullopt);
  return finish(spec);
}

void ChildRunner::start(const sim::Subject& subject) {
  if (child_) return;
  child_.emplace([&](Channel& parent) {
    if (shows_stacks) show_crash_stacks();
    SharedRuns runs(scenario_);
    serve_runs(subject, parent, [&](const RunOrder& order) {
      return order.stage ? runs.run(order.spec, *order.stage) : runs.run_alone(order.spec);
    });
    runs.forget_boot();
    return kExitOk;
  });
  CHECK(child_->error().empty(), "{}", child_->error());
}

void ChildRunner::begin(const sim::RunSpec& spec, std::optional<uint64_t> stage) {
  is_reused_ = child_.has_value();
  start(spec.subject);
  is_busy_ = true;
  child_->send(packed(RunOrder{spec, stage}));
}

sim::RunResult ChildRunner::finish(const sim::RunSpec& spec) {
  const Supervisor& supervisor = supervisor_of(spec.subject);
  const Supervisor::Watch watch = supervisor.watch(child_->pid(), wall_ns_max_);
  std::optional<sim::RunResult> result;
  const std::optional<std::string> bytes = child_->receive([&] {
    result = is_cancelled() ? unsupported_run("cancelled") : watch();
    return !result;
  });
  if (bytes) result = unpack_result(*bytes);
  if (!result) result = supervisor.death(child_->kill());
  result->seed = spec.seed;
  is_busy_ = !bytes || supervisor.spoils_process(*result);
  if (is_busy_) stop();
  // An earlier run may have corrupted the memory unnoticed, so only a crash of a new process
  // counts.
  return is_reused_ && result->violates(sim::Oracle::kCrash) ? run(spec) : std::move(*result);
}

}  // namespace tally::tools
