// The entry points that simulate Tally's own nodes. A program for another system calls none of
// them, and so links neither Raft nor storage.
#include <memory>
#include <optional>

#include "core/cli/command_line.h"
#include "sim/api/simulate.h"
#include "sim/cli/output/output.h"
#include "sim/cli/program.h"
#include "sim/cli/runner/crash_reports.h"
#include "sim/cli/runner/load.h"
#include "sim/default_subject.h"
#include "sim/tally/tally_subject.h"
#include "sim/workload/workload.h"
#include "storage/cli/dump_paths.h"

namespace tally {
namespace {

std::optional<sim::ClusterError> refuse_cluster(const sim::ClusterSource& source,
                                                sim::Subject& /*subject*/) {
  return sim::ClusterError{(source.command ? "-- COMMAND" : source.file) +
                               ": real programs need x86-64 Linux, and a tallysim that is built "
                               "with -DTALLY_PROGRAMS=ON",
                           true};
}

}  // namespace

int tools::simulate_tally(int argc, char** argv, sim::OpenCluster open_cluster) {
  return run_and_flush(argc, argv,
                       {.subject = sim::default_subject(),
                        .open_cluster = open_cluster == nullptr ? refuse_cluster : open_cluster,
                        .dump = dump_paths});
}

int simulate(int argc, char** argv) {
  return tools::run_and_flush(argc, argv,
                              {.subject = sim::default_subject(), .dump = tools::dump_paths});
}

int simulate(int argc, char** argv, const StateMachine& machine,
             const sim::SimpleWorkload& workload) {
  tools::program_name() = tools::file_name_of_program(argc, argv);
  if (const std::string error = workload_error(machine, workload); !error.empty())
    return tools::usage_error(error);
  const tools::CrashReports crash_reports;
  return tools::run_and_flush(argc, argv,
                              {.subject = tally_subject(machine_requests(machine, workload)),
                               .dump = tools::dump_paths,
                               .has_check = false});
}

}  // namespace tally
