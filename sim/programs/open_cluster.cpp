#include "sim/programs/open_cluster.h"

#include <memory>

#include "sim/programs/config/cluster_file.h"
#include "sim/programs/config/containers.h"
#include "sim/programs/config/templates.h"
#include "sim/programs/process/debugger/debugger.h"
#include "sim/programs/process_cluster.h"
#include "sim/programs/search/program_planner.h"
#include "sim/programs/search/shrink_programs.h"
#include "sim/programs/story/program_story.h"
#include "sim/workload/counters.h"
#include "sim/world/stages.h"

namespace tally::sim {

std::optional<ClusterError> open_cluster(const ClusterSource& source, Subject& subject) {
  const auto setup = std::make_shared<ClusterSetup>();
  setup->compose = source.compose;
  if (const std::string error = source.command ? read_test_command(*source.command, *setup)
                                               : read_cluster_file(source.file, *setup);
      !error.empty()) {
    return ClusterError{.text = error, .is_environment = setup->blames_computer};
  }
  if (const std::string problem = tracing_problem(); !problem.empty()) {
    return ClusterError{.text = problem, .is_environment = true};
  }
  if (const std::string error = image_start_error(*setup); !error.empty())
    return ClusterError{.text = source.file + ": " + error};
  subject = {};
  subject.make_cluster = [setup](const RunEnv& run) {
    return std::make_unique<ProcessCluster>(*setup, run);
  };
  // Free clients ask the workload for nothing, so any will do.
  const bool needs_any = setup->has_free_clients && setup->model->row().sequential == nullptr;
  subject.requests = needs_any ? counter_requests() : setup->model->requests();
  if (!setup->templates.empty()) subject.requests = template_requests(setup);
  subject.source.compose = setup->compose;
  subject.run_flags = {"--calls", "--cores", "--files", "--history"};
  subject.known_failures = setup->allowances.known;
  subject.warnings = {setup->warnings.begin(), setup->warnings.end()};
  subject.forks = {fork_with_machines, fork_without_machines, running_programs_cpu_time};
  subject.seeds_per_boot = setup->server_count() > 0 ? kSeedsPerBoot : 1;
  subject.has_test = setup->test.has_value();
  subject.shrink_steps = shrink_programs;
  subject.shrink_time = std::chrono::minutes(5);
  subject.outline = outline_of_programs;
  subject.debug = debug_run;
  plan_for_programs(subject, setup);
  return std::nullopt;
}

}  // namespace tally::sim
