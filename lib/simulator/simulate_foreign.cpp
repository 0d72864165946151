// The entry points that simulate a system of one's own.
#include <fcntl.h>
#include <sys/resource.h>
#include <unistd.h>

#include <memory>
#include <optional>
#include <utility>

#include "core/check.h"
#include "lib/cli/command_line.h"
#include "lib/simulate.h"
#include "lib/simulator/child.h"
#include "lib/simulator/crash_reports.h"
#include "lib/simulator/load.h"
#include "lib/simulator/output.h"
#include "lib/simulator/program.h"
#include "lib/testing.h"
#include "sim/foreign/foreign_subject.h"
#include "sim/workload/call_workload.h"
#include "sim/workload/counters.h"

namespace tally {
namespace {

// Learns the habits of the nodes from a run in a child process. If that fails, the real runs will
// show why.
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

// A test may make a Simulation long before its system is ready to run.
std::function<sim::Subject()> observed_later(sim::MakeSystem make, sim::Requests requests) {
  return [make = std::move(make), requests = std::move(requests),
          known = std::make_shared<std::optional<sim::Subject>>()] {
    if (!*known) *known = observed_subject(make, requests);
    return **known;
  };
}

int simulate_system(int argc, char** argv, sim::MakeSystem make, const sim::Requests& requests) {
  if (!make) return tools::usage_error("the function passed to simulate() is null");
  const tools::Program program{.subject = observed_subject(make, requests)};
  sim::set_system(std::move(make));
  const tools::CrashReports crash_reports;
  return run_and_flush(argc, argv, program);
}

}  // namespace

int simulate(int argc, char** argv, sim::MakeSystem make_system) {
  tools::program_name() = tools::file_name_of_program(argc, argv);
  return simulate_system(argc, argv, std::move(make_system), sim::counter_requests());
}

int simulate(int argc, char** argv, sim::MakeSystem make_system,
             const sim::ModelWorkload& workload) {
  tools::program_name() = tools::file_name_of_program(argc, argv);
  if (workload.model == nullptr || !workload.command) {
    return tools::usage_error("the workload passed to simulate() must set 'model' and 'command'");
  }
  return simulate_system(argc, argv, std::move(make_system), model_requests(workload));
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
