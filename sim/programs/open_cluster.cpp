#include "sim/programs/open_cluster.h"

#include <algorithm>
#include <memory>

#include "sim/plan/gray_failures.h"
#include "sim/plan/param_drawer.h"
#include "sim/plan/plan.h"
#include "sim/programs/cluster_file.h"
#include "sim/programs/process_cluster.h"

namespace tally::sim {
namespace {

// Real servers are tuned for a data centre, whatever their election timeout is.
void draw_data_centre(const ParamDrawer& drawer, int64_t election_ms, Params& params) {
  const int64_t slowest_us = election_ms * 1000 / 20;
  Params::Network& network = *params.mutable_network();
  network.set_latency_us_max(
      std::min(slowest_us, drawer.one_of("network.latency", {200, 1000, 1000, 10'000})));
  network.set_latency_us_min(network.latency_us_max() / 4);
  network.set_loss_ppm(drawer.one_of("network.loss_ppm", {0, 0, 0, 1000}));
  network.set_bandwidth_bytes_per_ms(0);
  network.set_queue_bytes(Params::Network().queue_bytes());
  Params::Tcp& tcp = *params.mutable_tcp();
  tcp.set_buffer_bytes(drawer.one_of("tcp.buffer_bytes", {16'384, 262'144, 1'048'576}));
  tcp.set_split_percent(drawer.one_of("tcp.split_percent", {0, 10, 30}));
  Params::Disk& disk = *params.mutable_disk();
  disk.set_sync_us_max(std::min(slowest_us, drawer.one_of("disk.latency", {500, 2000, 10'000})));
  disk.set_sync_us_min(disk.sync_us_max() / 5);
  disk.set_write_us_max(50);
  params.mutable_clock()->set_rate_ppm_max(drawer.one_of("clock.rate_ppm_max", {0, 100, 500}));
}

// Runs are costly, so they are short and dense.
void draw_program_run(const ClusterSetup& setup, uint64_t seed, Params& params) {
  const ParamDrawer drawer(seed);
  const int64_t election_ms = setup.election_timeout / ms(1);
  draw_data_centre(drawer, election_ms, params);
  const int64_t window_ms = election_ms * drawer.between("duration_ms", 6, 12);
  Params::Faults& faults = *params.mutable_faults();
  faults.set_calm_start_ms(setup.starts_within / ms(1));
  faults.set_calm_end_ms(election_ms);
  faults.set_interval_ms(window_ms / drawer.one_of("faults.interval_ms", {3, 5, 8}));
  faults.set_length_ms_max(election_ms * drawer.one_of("faults.length_ms_max", {1, 3, 4}));
  faults.set_aimed_percent(drawer.one_of("faults.aimed_percent", {0, 0, 30}));
  // Replicas hide a missing sync from every other fault.
  if (drawer.chance("faults.crash_all", 25)) faults.set_crash_all(10);
  if (setup.nodes.size() > 1 && drawer.chance("faults.gray", 25)) {
    for (const FaultKind kind : kGrayFailureKinds) set_weight(faults, kind, 1);
    faults.set_length_ms_max(5 * election_ms);
  }
  params.set_duration_ms(faults.calm_start_ms() + window_ms + faults.calm_end_ms());
  Params::Workload& workload = *params.mutable_workload();
  workload.set_names(drawer.one_of("workload.names", {1, 2, 4}));
  workload.set_get_percent(drawer.one_of("workload.get_percent", {30, 50}));
  workload.set_think_us_max(election_ms * drawer.one_of("workload.think_us_max", {200, 400, 800}));
}

void adjust_to_programs(const ClusterSetup& setup, Params& params) {
  Params::Workload& workload = *params.mutable_workload();
  workload.set_clients(setup.client_count);
  workload.set_pipeline(1);
  workload.set_attempt_timeout_ms(setup.answers_within / ms(1));
  workload.set_operation_timeout_ms(setup.answers_within / ms(1));
  params.mutable_clock()->set_offset_ms_max(std::min<int64_t>(20, params.clock().offset_ms_max()));
  if (params.faults().interval_ms() > 0) return;
  params.set_duration_ms((setup.starts_within + 7 * setup.election_timeout) / ms(1));
  workload.set_think_us_max(setup.election_timeout / 2 / us(1));
}

}  // namespace

std::optional<ClusterError> open_cluster(const std::string& path, Subject& subject) {
  const auto setup = std::make_shared<ClusterSetup>();
  if (const std::string error = read_cluster_file(path, *setup); !error.empty()) {
    return ClusterError{.text = error};
  }
  if (const std::string problem = tracing_problem(); !problem.empty()) {
    return ClusterError{.text = problem, .is_environment = true};
  }
  subject = {};
  subject.make_cluster = [setup](const HostEnv& env, Workload& workload, Tracing tracing) {
    return std::make_unique<ProcessCluster>(*setup, env, workload, tracing);
  };
  // Free clients ask the workload for nothing, so any will do.
  subject.requests = requests_for(setup->model != nullptr ? *setup->model : client_models().front(),
                                  setup->operations);
  subject.node_count = std::ssize(setup->nodes);
  subject.election_timeout_ms = setup->election_timeout / ms(1);
  subject.redraw = [setup](uint64_t seed, Params& params) {
    draw_program_run(*setup, seed, params);
  };
  subject.adjust = [setup](Params& params) { adjust_to_programs(*setup, params); };
  subject.parameters = {"tcp", "disk.harsh"};
  subject.faults = setup->faults;
  subject.notes = {NoteKind::recovered};
  if (std::ranges::any_of(setup->nodes,
                          [](const Launch& one) { return !one.leads_when.empty(); })) {
    subject.notes.push_back(NoteKind::became_leader);
  }
  subject.is_emulated = true;
  return std::nullopt;
}

}  // namespace tally::sim
