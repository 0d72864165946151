#include "sim/cli/runner/child_runs.h"

#include <malloc.h>
#include <sys/resource.h>
#include <unistd.h>

#include "core/check.h"
#include "sim/cli/output/output.h"
#include "sim/cli/runner/crash_stack.h"
#include "sim/cli/runner/supervisor.h"

namespace tally::tools {
namespace {

using sim::RunResult;

// What the handler of a failed CHECK must know.
struct CurrentRun {
  const Channel* parent = nullptr;
  const Supervisor* supervisor = nullptr;
  uint64_t seed = 0;
  const sim::Scenario* scenario = nullptr;
  sim::World* world = nullptr;  // null outside of the run
} current_run;
bool shows_crash_stacks = false;

void blame_failed_checks_on(const sim::Scenario& scenario, const sim::RunSpec& spec,
                            sim::World* world) {
  current_run = {current_run.parent, current_run.supervisor, spec.seed, &scenario, world};
}

void send_failed_check(const std::string& message) {
  RunResult result;
  if (current_run.world != nullptr) {
    result = current_run.world->result_of_failed_check(message);
    if (shows_crash_stacks && result.violation) result.violation->message += crash_stack_text();
    sim::apply_expectations(*current_run.scenario, result);
  } else {
    result = current_run.supervisor->breakdown(
        {sim::Oracle::kCheck, "a CHECK failed outside of the run", message}, message);
  }
  result.seed = current_run.seed;
  current_run.parent->send(packed(std::move(result)));
  _exit(kExitViolation);
}

}  // namespace

uint64_t used_cpu_ns() {
  uint64_t us = 0;
  for (const int who : {RUSAGE_SELF, RUSAGE_CHILDREN}) {
    rusage usage{};
    getrusage(who, &usage);
    for (const timeval& time : {usage.ru_utime, usage.ru_stime})
      us += static_cast<uint64_t>(time.tv_sec * 1'000'000 + time.tv_usec);
  }
  return us * 1000;
}

void begin_runs_for(const Channel& parent, const sim::Subject& subject) {
  // The next run is faster if it can reuse the memory of this one.
  mallopt(M_TRIM_THRESHOLD, 256 << 20);
  mallopt(M_MMAP_THRESHOLD, 16 << 20);
  current_run = {.parent = &parent, .supervisor = &supervisor_of(subject)};
  set_check_handler(send_failed_check);
}

void show_crash_stacks() { shows_crash_stacks = true; }

RunResult run_here(const sim::Scenario& scenario, const sim::RunSpec& spec) {
  blame_failed_checks_on(scenario, spec, nullptr);
  auto world = std::make_unique<sim::World>(spec);
  RunResult result = finish_run(scenario, world);
  if (!result.is_unsupported()) return result;
  sim::RunSpec again = spec;
  return learn_spins(result, again) ? run_here(scenario, again) : result;
}

std::optional<RunResult> run_to_stage(const sim::Scenario& scenario,
                                      std::unique_ptr<sim::World>& world, uint64_t stage) {
  blame_failed_checks_on(scenario, world->spec(), world.get());
  if (![&]() noexcept { return world->run_to_stage(stage); }()) return finish_run(scenario, world);
  current_run.world = nullptr;
  return std::nullopt;
}

RunResult finish_run(const sim::Scenario& scenario, std::unique_ptr<sim::World>& world) {
  blame_failed_checks_on(scenario, world->spec(), world.get());
  // Be generous: this formula gives about 50 times the CPU time that the longest normal run needs.
  const int64_t seconds_max = 5 + world->spec().params.event_count_max() / 20'000;
  RunResult result = current_run.supervisor->run(*world, seconds_max, nullptr);
  sim::apply_expectations(scenario, result);
  current_run.world = nullptr;
  world.reset();
  return result;
}

void serve_runs(const sim::Subject& subject, Channel& parent,
                const std::function<RunResult(const RunOrder&)>& answer) {
  begin_runs_for(parent, subject);
  while (const std::optional<std::string> order = parent.receive([] { return true; }))
    parent.send(packed(answer(unpack_order(*order, subject))));
}

}  // namespace tally::tools
