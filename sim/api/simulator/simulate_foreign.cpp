// The entry points that simulate a system of one's own.

#include <utility>

#include "core/cli/command_line.h"
#include "sim/api/simulate.h"
#include "sim/api/testing/subjects.h"
#include "sim/cli/output/output.h"
#include "sim/cli/program.h"
#include "sim/cli/runner/crash_reports.h"
#include "sim/cli/runner/load.h"
#include "sim/workload/calls/call_workload.h"
#include "sim/workload/counters.h"

namespace tally {
namespace {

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

}  // namespace tally
