#include "sim/api/testing/subjects.h"

#include <fcntl.h>
#include <sys/resource.h>
#include <unistd.h>

#include <memory>
#include <optional>
#include <utility>

#include "core/check.h"
#include "sim/api/testing.h"
#include "sim/cli/output/output.h"
#include "sim/cli/runner/child.h"
#include "sim/cli/runner/crash_reports.h"
#include "sim/tally/tally_subject.h"
#include "sim/workload/calls/call_workload.h"
#include "sim/workload/counters.h"
#include "sim/workload/workload.h"

namespace tally {
namespace {

// A test may make a Simulation long before its system is ready to run.
std::function<sim::Subject()> observed_later(sim::MakeSystem make, sim::Requests requests) {
  return [make = std::move(make), requests = std::move(requests),
          known = std::make_shared<std::optional<sim::Subject>>()] {
    if (!*known) *known = observed_subject(make, requests);
    return **known;
  };
}

}  // namespace

sim::Subject observed_subject(const sim::MakeSystem& make, const sim::Requests& requests) {
  const auto observe = [&](tools::Channel& parent) {
    const tools::CrashReports crash_reports;
    set_check_handler([](const std::string&) { _exit(tools::kExitViolation); });
    const int nowhere = open("/dev/null", O_WRONLY | O_CLOEXEC);
    for (const int fd : {STDOUT_FILENO, STDERR_FILENO}) dup2(nowhere, fd);
    const rlimit cpu_seconds{2, 2};
    setrlimit(RLIMIT_CPU, &cpu_seconds);
    const sim::NodeHabits habits = observe_habits(make, requests);
    parent.write(std::string{habits.has_status ? '1' : '0', habits.reads_params ? '1' : '0'});
    return tools::kExitOk;
  };
  const std::string seen = tools::output_of_child(observe, tools::kNoWallLimitNs).value_or("");
  if (seen.size() != 2) return foreign_subject(make, requests);
  return foreign_subject(make, requests, {seen[0] == '1', seen[1] == '1'});
}

Simulation::Simulation() : subject_([] { return tally_subject(sim::built_in_requests()); }) {}

// NOLINTNEXTLINE(performance-unnecessary-value-param): the signature is public
Simulation::Simulation(const StateMachine& machine, sim::SimpleWorkload workload)
    : subject_(
          [requests = machine_requests(machine, workload)] { return tally_subject(requests); }) {
  error_ = workload_error(machine, workload);
}

Simulation::Simulation(sim::MakeSystem make_system)
    : subject_(observed_later(std::move(make_system), sim::counter_requests())) {}

// NOLINTNEXTLINE(performance-unnecessary-value-param): the signature is public
Simulation::Simulation(sim::MakeSystem make_system, sim::ModelWorkload workload)
    : subject_(observed_later(std::move(make_system), model_requests(workload))) {
  if (workload.model == nullptr || !workload.command) {
    error_ = "the workload must set 'model' and 'command'";
  }
}

}  // namespace tally
