// `tallysim run` at the node level, which takes less than half as long to build as tallysim. The
// first `./dev sim` uses it. It has the same objects, and plans each seed as tallysim does. A run
// of whole servers or of a cluster file goes to tallysim, before anything is printed.
#include <unistd.h>

#include <cstdio>
#include <cstdlib>
#include <memory>
#include <optional>
#include <string>

#include "sim/cli/flags/run_only.h"
#include "sim/cli/output/output.h"
#include "sim/plan/levels.h"
#include "sim/tally/tally_subject.h"
#include "sim/workload/workload.h"

namespace tally::tools {
namespace {

char** arguments = nullptr;  // the first is the path of tallysim

[[noreturn]] void hand_over() {
  execv(arguments[0], arguments);
  std::perror(arguments[0]);
  std::exit(kExitEnvironment);
}

bool needs_servers(const SubjectChoice& choice, const RunOptions& options) {
  LoadedRun loaded;
  sim::RunSpec spec;
  return load(choice, options.scenario, loaded).empty() &&
         sim::make_run_spec(loaded.subject, loaded.scenario, seed_of(options, loaded.scenario),
                            options.assignments, spec)
             .empty() &&
         sim::is_server_level(spec.params);
}

int run_or_hand_over(int argc) {
  // Without a server level, the seeds that draw it would give other runs.
  sim::set_server_cluster([](const sim::RunEnv&) -> std::unique_ptr<sim::Cluster> { hand_over(); });
  const sim::Subject subject = sim::tally_subject(sim::built_in_requests());
  SubjectChoice choice{
      subject, [](const sim::ClusterSource&, sim::Subject&) -> std::optional<sim::ClusterError> {
        hand_over();
      }};
  RunOptions options;
  if (const auto exit = parse_run_command(argc, arguments, choice, options)) return *exit;
  if (needs_servers(choice, options)) hand_over();
  return run_command(choice, options);
}

}  // namespace
}  // namespace tally::tools

int main(int argc, char** argv) {
  if (argc < 2) return tally::tools::usage_error("usage: tallysim_run TALLYSIM run [ARGUMENT...]");
  tally::tools::arguments = argv + 1;
  return tally::tools::flush_after([&] { return tally::tools::run_or_hand_over(argc - 1); });
}
