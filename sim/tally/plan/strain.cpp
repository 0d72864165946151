#include "sim/tally/plan/strain.h"

#include <algorithm>

#include "sim/plan/levels.h"
#include "sim/plan/param_drawer.h"
#include "sim/plan/progress.h"

namespace tally::sim {
namespace {

// Sets the throughput so that a segment takes as long as one to eight syncs.
void limit_throughput(const ParamDrawer& drawer, Params& params) {
  Params::Disk& disk = *params.mutable_disk();
  const int64_t segment_us = disk.sync_us_max() * drawer.one_of("disk.bytes_per_ms", {1, 2, 8});
  disk.set_bytes_per_ms(1 + 1000 * disk.segment_bytes() / std::max<int64_t>(1, segment_us));
}

void set_sync_percent(const ParamDrawer& drawer, int64_t percent_of_timeout, Params& params) {
  Params::Disk& disk = *params.mutable_disk();
  disk.set_sync_us_max(10 * params.raft().election_timeout_ms() * percent_of_timeout);
  disk.set_sync_us_min(disk.sync_us_max() / drawer.one_of("strain.sync_us_min", {1, 2}));
  // A round is one batch. Tiny segments and batches would make it dozens.
  disk.set_segment_bytes(std::max<int64_t>(disk.segment_bytes(), 16384));
  disk.set_batch_bytes(std::max<int64_t>(disk.batch_bytes(), 4096));
}

void slow_disks_down(const ParamDrawer& drawer, Params& params) {
  set_sync_percent(drawer, drawer.one_of("strain.sync", {30, 55, 120, 200}), params);
  if (drawer.chance("strain.queue", 50)) limit_throughput(drawer, params);
}

void slow_links_down(const ParamDrawer& drawer, Params& params) {
  Params::Network& network = *params.mutable_network();
  int64_t added_us =
      10 * params.raft().election_timeout_ms() * drawer.one_of("strain.latency", {30, 60, 150});
  // tallyctl gives the round trips of a question two seconds at most.
  constexpr int64_t kLatencyUsMax = 200'000;
  if (is_server_level(params)) {
    added_us = std::min(added_us, kLatencyUsMax - network.latency_us_max());
  }
  network.set_latency_us_min(network.latency_us_min() + added_us);
  network.set_latency_us_max(network.latency_us_max() + added_us);
  if (!is_server_level(params)) return;
  Params::Workload& workload = *params.mutable_workload();
  workload.set_attempt_timeout_ms(
      std::max(workload.attempt_timeout_ms(), attempt_us_min(params) / 1000));
}

// Gives a slower cluster a longer run, and clients that wait for two to eight rounds.
void stretch_times(const ParamDrawer& drawer, Params& params) {
  Params::Raft& raft = *params.mutable_raft();
  const int64_t election_us = 1000 * raft.election_timeout_ms();
  const int64_t longer = 1 + round_us(params) / election_us;
  params.set_duration_ms(std::min<int64_t>(longer * params.duration_ms(), 10'000'000));
  if (longer > 1) raft.set_heartbeat_ms(raft.election_timeout_ms() / 3);
  raft.set_limits_ms(longer * raft.limits_ms());
  if (is_server_level(params)) {
    Params::Server& server = *params.mutable_server();
    server.set_monitor_ms(longer * server.monitor_ms());
    server.set_careless_ms(longer * server.careless_ms());
    server.set_quota_ms(longer * server.quota_ms());
    server.set_table_ms(longer * server.table_ms());
    server.set_script_ms(longer * server.script_ms());
  }
  raft.set_priority_ms(longer * raft.priority_ms());
  Params::Faults& faults = *params.mutable_faults();
  faults.set_interval_ms(longer * faults.interval_ms());
  faults.set_calm_start_ms(longer * faults.calm_start_ms());
  faults.set_calm_end_ms(longer * faults.calm_end_ms());
  const int64_t patience_ms =
      1 + drawer.one_of("strain.rounds", {2, 3, 3, 8}) * round_us(params) / 1000;
  raft.set_request_timeout_ms(std::max(raft.request_timeout_ms(), patience_ms));
  Params::Workload& workload = *params.mutable_workload();
  workload.set_operation_timeout_ms(
      std::clamp<int64_t>(4 * patience_ms, workload.operation_timeout_ms(), 1'000'000));
  workload.set_session_timeout_ms(std::max(workload.session_timeout_ms(), 3 * patience_ms));
  workload.set_session_idle_ms(
      std::max(workload.session_idle_ms(), workload.session_timeout_ms() / 2));
  workload.set_think_us_max(longer * workload.think_us_max());
  workload.set_local_read_ms(longer * workload.local_read_ms());
}

// Keeps the capacity small, so that some thousand operations exceed it for a long time.
void narrow_capacity(const ParamDrawer& drawer, Params& params) {
  set_sync_percent(drawer, drawer.one_of("strain.sync", {5, 10, 20}), params);
  if (drawer.chance("strain.queue", 25)) limit_throughput(drawer, params);
  Params::Raft& raft = *params.mutable_raft();
  raft.set_append_entries(1);
  raft.set_inflight_appends(drawer.one_of("strain.inflight_appends", {1, 1, 2}));
  raft.set_entry_increments(drawer.one_of("strain.entry_increments", {1, 1, 2}));
  // Most of these runs have steady links, and no fixed limit sheds their load.
  if (drawer.chance("strain.plain", 75)) {
    params.mutable_network()->set_loss_ppm(0);
    params.mutable_network()->set_corrupt_ppm(0);
    params.mutable_network()->set_bandwidth_bytes_per_ms(0);
    raft.set_waiting_requests(10000);
  }
  // stretch_times() gives requests only as much time as this capacity needs.
  raft.set_request_timeout_ms(1);
  params.mutable_workload()->set_operation_timeout_ms(1);
}

// Many clients offer 2, 10 or 30 times the capacity during bursts, and a third of it in between.
void add_bursts(const ParamDrawer& drawer, Params& params) {
  Params::Workload& workload = *params.mutable_workload();
  const int64_t lanes_before = workload.clients() * workload.pipeline();
  workload.set_clients(workload.clients() + 4);
  workload.set_sessions_max(workload.sessions_max() + 8);
  workload.set_pipeline(16);
  const int64_t lanes = workload.clients() * workload.pipeline();
  if (is_server_level(params)) {
    params.mutable_server()->set_connections_max(params.server().connections_max() + lanes -
                                                 lanes_before);
  }
  const int64_t think_at_capacity_us = 2 * lanes * round_us(params) / entries_per_round(params);
  workload.set_think_us_max(3 * think_at_capacity_us);
  workload.set_burst_think_us_max(think_at_capacity_us /
                                  drawer.one_of("strain.load", {2, 10, 30, 30}));
  workload.set_burst_ms(params.duration_ms() / drawer.one_of("workload.burst_ms", {2, 3, 8}));
  workload.set_open_loop_percent(drawer.one_of("workload.open_loop_percent", {0, 50, 100}));
  // Where messages can be duplicated, a follower must pass each refusal on as an unknown outcome.
  if (!is_server_level(params)) workload.set_redirect_percent(100);
}

}  // namespace

Params with_strain(uint64_t seed, Params params) {
  // Each row gets one seed in twenty.
  constexpr void (*kStrains[])(const ParamDrawer&, Params&) = {limit_throughput, slow_disks_down,
                                                               slow_links_down, narrow_capacity};
  const ParamDrawer drawer(seed);
  const int64_t row = drawer.between("strain", 0, 19);
  if (row >= std::ssize(kStrains)) return params;
  kStrains[row](drawer, params);
  stretch_times(drawer, params);
  if (kStrains[row] == narrow_capacity) add_bursts(drawer, params);
  return params;
}

void lighten_load(Params& params) {
  // With half as many, 10,000 seeds miss the planted bug snapshot-drops-newer-log.
  constexpr int64_t kOperationsMax = 200;
  Params::Workload& workload = *params.mutable_workload();
  // Whole servers spend their time on connections and timers.
  if (workload.burst_ms() > 0 || is_server_level(params)) return;
  const int64_t lanes = workload.clients() * workload.pipeline();
  workload.set_think_us_max(
      std::max(workload.think_us_max(), 2 * params.duration_ms() * 1000 * lanes / kOperationsMax));
}

}  // namespace tally::sim
