#include "sim/cli/runner/supervisor.h"

#include <fmt/format.h>
#include <sys/resource.h>
#include <sys/wait.h>

#include <csignal>
#include <utility>

#include "core/cli/memory_limit.h"
#include "sim/cli/runner/child.h"
#include "sim/cli/runner/crash_stack.h"
#include "sim/cli/runner/watchdog.h"

namespace tally::tools {
namespace {

using sim::RunResult;

constexpr const char* kTooLate = "no verdict in time";

sim::Violation crash_of(std::string clause) {
  return {sim::Oracle::kCrash, std::move(clause),
          "the process that ran this seed ended before it reached a verdict"};
}

class LinkedCode final : public Supervisor {
  RunResult run(sim::World& world, int64_t cpu_seconds_max,
                void (*on_endless_event)()) const noexcept override {
    const Watchdog watchdog(&world.running_event(), cpu_seconds_max, on_endless_event);
    return run_without_unwinding(world);
  }
  RunResult breakdown(sim::Violation violation, const std::string& /*how*/) const override {
    RunResult result;
    result.set_violation(std::move(violation));
    return result;
  }
  Watch watch(pid_t /*pid*/, uint64_t wall_ns_max) const override {
    return [this, is_in_time = for_ns(wall_ns_max)] {
      return is_in_time() ? std::nullopt : std::optional(breakdown(crash_of(kTooLate), {}));
    };
  }
  bool spoils_process(const RunResult& result) const override {
    return result.violation.has_value();
  }
  RunResult confirmed(const sim::RunSpec& spec, const RunForResult& /*run*/,
                      const RunForResult& run_shared, RepeatCounts* /*repeated*/,
                      const OnInterim& /*on_interim*/) const override {
    return run_shared(spec);
  }
  Trial before_sweep(const SweepOptions& /*options*/,
                     const std::function<bool()>& /*is_interrupted*/) const override {
    return {};
  }
};

class EmulatedPrograms final : public Supervisor {
  RunResult run(sim::World& world, int64_t /*cpu_seconds_max*/,
                void (* /*on_endless_event*/)()) const noexcept override {
    return world.run();
  }
  RunResult breakdown(sim::Violation /*violation*/, const std::string& how) const override {
    return unsupported_run("the simulator has failed: " + how);
  }
  Watch watch(pid_t pid, uint64_t /*wall_ns_max*/) const override {
    return [programs = ProgramsWatch(pid)]() mutable {
      const std::optional<std::string> complaint = programs.complaint();
      return complaint ? std::optional(unsupported_run(*complaint)) : std::nullopt;
    };
  }
  bool spoils_process(const RunResult& result) const override { return result.is_unsupported(); }
  RunResult confirmed(const sim::RunSpec& spec, const RunForResult& run,
                      const RunForResult& run_shared, RepeatCounts* repeated,
                      const OnInterim& on_interim) const override {
    return run_confirmed(spec, run, run_shared, repeated, on_interim);
  }
  Trial before_sweep(const SweepOptions& options,
                     const std::function<bool()>& is_interrupted) const override {
    return try_without_faults(options, is_interrupted);
  }
};

}  // namespace

RunResult Supervisor::death(int status) const {
  if (WIFEXITED(status) && WEXITSTATUS(status) == kExitOutOfMemory)
    return unsupported_run("the run needs more memory than ulimit allows");
  rlimit cpu{};
  getrlimit(RLIMIT_CPU, &cpu);
  if (cpu.rlim_cur != RLIM_INFINITY && WIFSIGNALED(status) &&
      (WTERMSIG(status) == SIGXCPU || WTERMSIG(status) == SIGKILL)) {
    return unsupported_run(
        fmt::format("the run's process is killed, and may use only {} s of CPU time (ulimit -t)",
                    cpu.rlim_cur));
  }
  std::string how = WIFSIGNALED(status) ? fmt::format("killed by signal {}", WTERMSIG(status))
                                        : fmt::format("exited with code {}", WEXITSTATUS(status));
  if (WIFEXITED(status) && WEXITSTATUS(status) == kExitEndlessEvent)
    how = "one step of a node does not end";
  if (WIFSIGNALED(status) && WTERMSIG(status) == SIGVTALRM) how = kTooLate;
  return breakdown(crash_of(how), how);
}

const Supervisor& supervisor_of(const sim::Subject& subject) {
  static const LinkedCode linked;
  static const EmulatedPrograms emulated;
  if (subject.source.empty()) return linked;
  return emulated;
}

RunResult unsupported_run(std::string reason) {
  RunResult result;
  result.set_verdict(RunResult::Verdict::kUnsupported, std::move(reason));
  return result;
}

}  // namespace tally::tools
