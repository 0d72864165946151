#include "sim/plan/params.h"

#include <fmt/format.h>
#include <google/protobuf/text_format.h>

#include <algorithm>
#include <iterator>

#include "core/integers.h"
#include "core/user_text.h"
#include "sim/plan/fault_kinds.h"
#include "sim/plan/levels.h"
#include "sim/plan/param_drawer.h"
#include "sim/plan/plan.h"
#include "sim/plan/progress.h"
#include "sim/plan/text_format.h"

namespace tally::sim {
namespace {

using google::protobuf::FieldDescriptor;
using ProtoMessage = google::protobuf::Message;

void draw_raft(const ParamDrawer& drawer, Params::Level level, Params::Raft& raft) {
  // A server's own timeouts last seconds, so a run must be long enough for them.
  const int64_t election_ms =
      level == Params::SERVER
          ? drawer.one_of("raft.election_timeout_ms", {400, 1000})
          : drawer.one_of("raft.election_timeout_ms", {50, 100, 200, 400, 1000});
  raft.set_election_timeout_ms(election_ms);
  raft.set_heartbeat_ms(election_ms / drawer.one_of("raft.heartbeat_ms", {3, 5, 10}));
  raft.set_append_entries(drawer.one_of("raft.append_entries", {1, 1, 2, 8, 64, 256}));
  raft.set_append_bytes(drawer.one_of("raft.append_bytes", {1, 200, 65536, 262144}));
  raft.set_inflight_appends(drawer.one_of("raft.inflight_appends", {1, 2, 4, 16}));
  raft.set_waiting_requests(drawer.one_of("raft.waiting_requests", {3, 100, 10000, 10000}));
  raft.set_request_timeout_ms(election_ms * drawer.one_of("raft.request_timeout_ms", {1, 3, 10}));
  raft.set_grouping_us(drawer.one_of("raft.grouping_us", {0, 0, 0, 20, 500, 5000}));
  // Choose how much the log may grow between snapshots: from 30 bytes (about one entry) to a size
  // that it never reaches.
  raft.set_snapshot_bytes(
      drawer.one_of("raft.snapshot_bytes", {30, 90, 1000, 10000, 1'000'000'000}));
  raft.set_snapshot_interval_ms(election_ms *
                                drawer.one_of("raft.snapshot_interval_ms", {5, 100'000, 100'000}));
  raft.set_snapshot_piece_bytes(drawer.one_of("raft.snapshot_piece_bytes", {1, 100, 65536}));
  raft.set_kept_log_bytes(drawer.one_of("raft.kept_log_bytes", {0, 100, 5000}));
  raft.set_deferral_us(raft.heartbeat_ms() * drawer.one_of("raft.deferral_us", {0, 50, 500, 1000}));
  raft.set_entry_increments(drawer.one_of("raft.entry_increments", {1, 2, 256, 256}));
  raft.set_priority_ms(election_ms * drawer.one_of("raft.priority_ms", {0, 0, 0, 0, 5, 40}));
  raft.set_limits_ms(election_ms * drawer.one_of("raft.limits_ms", {0, 0, 0, 10}));
  raft.set_feature_level(drawer.one_of("raft.feature_level", {1, 2, 3, 4}));
  raft.set_old_nodes(drawer.one_of("raft.old_nodes", {0, 0, 0, 0, 0, 1, 2, 9}));
  raft.set_old_feature_level(drawer.between("raft.old_feature_level", 1, 3));
  raft.set_lease_ms(election_ms * drawer.one_of("raft.lease_ms", {0, 0, 0, 0, 0, 0, 40, 100}) /
                    100);
}

void draw_network(const ParamDrawer& drawer, int64_t election_ms, Params::Network& network) {
  // Slower links are for sim/tally/plan/strain.h.
  const int64_t worst_us = election_ms * 1000 / drawer.one_of("network.latency", {10, 20, 50, 200});
  network.set_latency_us_max(worst_us);
  network.set_latency_us_min(
      std::max<int64_t>(1, worst_us / drawer.one_of("network.latency_us_min", {1, 2, 10, 50})));
  network.set_heavy_tail_ppm(drawer.one_of("network.heavy_tail_ppm", {0, 0, 1000, 20000}));
  network.set_loss_ppm(drawer.one_of("network.loss_ppm", {0, 0, 1000, 10000, 100000}));
  network.set_duplicate_ppm(drawer.one_of("network.duplicate_ppm", {0, 0, 5000, 100000}));
  network.set_replay_ppm(drawer.one_of("network.replay_ppm", {0, 0, 2000, 20000}));
  network.set_replay_ms_max(election_ms * drawer.one_of("network.replay_ms_max", {1, 4, 20}));
  network.set_codec_ppm(drawer.one_of("network.codec_ppm", {0, 0, 10000, 100000}));
  network.set_corrupt_ppm(drawer.one_of("network.corrupt_ppm", {0, 0, 50000, 500000}));
  network.set_fifo(drawer.chance("network.fifo", 30));
  network.set_bandwidth_bytes_per_ms(
      drawer.one_of("network.bandwidth_bytes_per_ms", {0, 0, 0, 500, 5000}));
  network.set_queue_bytes(drawer.one_of("network.queue_bytes", {20000, 1000000}));
}

void draw_disk(const ParamDrawer& drawer, int64_t election_ms, Params::Disk& disk) {
  disk.set_segment_bytes(drawer.one_of("disk.segment_bytes", {1024, 4096, 16384, 65536}));
  constexpr int64_t kLargeWriteBytes = 100 * 1024;
  // A large write can span many log files (segments), and each file needs its own sync.
  const int64_t syncs_per_large_write = kLargeWriteBytes / disk.segment_bytes();
  disk.set_confirm_syncs(drawer.chance("disk.confirm_syncs", 25));
  // Make the disk fast enough to sync a large write within one election timeout. Slower disks
  // are for sim/tally/plan/strain.h. A confirmed sync is two.
  const int64_t worst_us =
      election_ms * 1000 / (disk.confirm_syncs() ? 2 : 1) /
      std::max(syncs_per_large_write, drawer.one_of("disk.latency", {10, 30, 100, 1000}));
  disk.set_sync_us_max(worst_us);
  disk.set_sync_us_min(worst_us / drawer.one_of("disk.sync_us_min", {1, 3, 20}));
  disk.set_write_us_max(worst_us / drawer.one_of("disk.write_us_max", {1, 10, 50}));
  disk.set_write_us_min(0);
  disk.set_batch_bytes(drawer.one_of("disk.batch_bytes", {512, 4096, 1048576}));
  disk.set_harsh(false);
  disk.set_written_back(false);
  disk.set_bytes_per_ms(0);
  disk.set_crash_copies(drawer.one_of("disk.crash_copies", {0, 0, 0, 0, 1, 3}));
}

void draw_clock(const ParamDrawer& drawer, Params::Clock& clock) {
  // The largest offset, 3000000000000 ms, does not fit into 32 bits. We include it to catch code
  // that stores times in 32-bit variables.
  clock.set_offset_ms_max(
      drawer.one_of("clock.offset_ms_max", {0, 1000, 100000000, 3000000000000}));
  clock.set_rate_ppm_max(drawer.one_of("clock.rate_ppm_max", {0, 100, 10000, 200000}));
}

void draw_workload(const ParamDrawer& drawer, int64_t election_ms, Params::Workload& workload) {
  workload.set_clients(drawer.between("workload.clients", 2, 8));
  workload.set_names(drawer.one_of("workload.names", {1, 2, 4, 8}));
  workload.set_pipeline(drawer.one_of("workload.pipeline", {1, 1, 2, 4}));
  if (workload.clients() == 2 && workload.pipeline() == 4) workload.set_pipeline(16);
  workload.set_get_percent(drawer.one_of("workload.get_percent", {10, 30, 60}));
  workload.set_negative_percent(drawer.one_of("workload.negative_percent", {0, 50}));
  workload.set_zero_percent(drawer.one_of("workload.zero_percent", {0, 5}));
  workload.set_bounded_percent(drawer.one_of("workload.bounded_percent", {0, 0, 50}));
  workload.set_bound(drawer.one_of("workload.bound", {50, 1000, 20000}));
  workload.set_edge_percent(drawer.one_of("workload.edge_percent", {0, 0, 30}));
  workload.set_attempt_timeout_ms(election_ms *
                                  drawer.one_of("workload.attempt_timeout_ms", {1, 2, 5, 20}));
  workload.set_operation_timeout_ms(election_ms *
                                    drawer.one_of("workload.operation_timeout_ms", {4, 10, 40}));
  workload.set_idle_percent(drawer.one_of("workload.idle_percent", {0, 0, 2}));
  workload.set_session_timeout_ms(election_ms *
                                  drawer.one_of("workload.session_timeout_ms", {3, 20, 1000}));
  workload.set_session_idle_ms(drawer.one_of(
      "workload.session_idle_ms", {workload.session_timeout_ms() / 2, 100'000'000, 100'000'000}));
  // Use a tight session limit (two per client) only if sessions expire quickly. When a client
  // retries opening a session, it can leave an unused session behind, which takes up a slot until
  // it expires.
  const int64_t few =
      workload.session_timeout_ms() <= 20 * election_ms ? 2 * workload.clients() : 1000;
  workload.set_sessions_max(drawer.one_of("workload.sessions_max", {few, 1000, 1000}));
  workload.set_local_read_ms(drawer.one_of("workload.local_read_ms", {0, 1, 4}) * election_ms);
  workload.set_leave_percent(drawer.one_of("workload.leave_percent", {0, 0, 10}));
  workload.set_redirect_percent(drawer.one_of("workload.redirect_percent", {0, 50, 100}));
  workload.set_operations_max(0);
  workload.set_silent_end(drawer.chance("workload.silent_end", 30));
  workload.set_keyed_percent(drawer.one_of("workload.keyed_percent", {0, 0, 10}));
  workload.set_asked_percent(drawer.one_of("workload.asked_percent", {0, 0, 5}));
  workload.set_keys_max(drawer.one_of("workload.keys_max", {10, 100, 100}));
  workload.set_reuse_percent(drawer.one_of("workload.reuse_percent", {0, 0, 5}));
  workload.set_stranger_percent(drawer.one_of("workload.stranger_percent", {0, 0, 5}));
  workload.set_resumed_percent(drawer.one_of("workload.resumed_percent", {0, 0, 10}));
  workload.set_pipelined_percent(drawer.one_of("workload.pipelined_percent", {0, 0, 10}));
  workload.set_one_node_percent(drawer.one_of("workload.one_node_percent", {0, 0, 50}));
  workload.set_no_retry_percent(drawer.one_of("workload.no_retry_percent", {0, 0, 50}));
  workload.set_unreached_percent(drawer.one_of("workload.unreached_percent", {0, 50}));
  workload.set_burst_ms(0);
  workload.set_burst_think_us_max(Params::Workload().burst_think_us_max());
  workload.set_open_loop_percent(0);
  workload.set_again_percent(0);
  workload.set_value_bytes_max(0);
  workload.set_slow_request_us(0);
  workload.set_requests_per_key(0);
  workload.set_bulk_writes(0);
  workload.set_read_replicas(false);
  workload.set_map(false);
  workload.set_records(false);
  workload.set_rare_branch_percent(0);  // see foreign_subject()
  workload.set_lifetime_percent(drawer.one_of("workload.lifetime_percent", {0, 0, 30}));
}

void draw_faults(const ParamDrawer& drawer, int64_t election_ms, int64_t nodes,
                 Params::Faults& faults) {
  const int64_t length_ms = election_ms * drawer.one_of("faults.length_ms_max", {2, 6, 12});
  faults.set_length_ms_max(length_ms);
  // Choose the average time between the starts of two faults. It is short in some runs, so that
  // faults often overlap, and long in others, so that they rarely do.
  faults.set_interval_ms(
      std::max(3 * election_ms, length_ms / drawer.one_of("faults.interval_ms", {1, 2, 3})));
  // Choose when the cluster gets a break from faults, so that it can commit entries: 1 = at the
  // start of the run, 2 = at the end. A second break would show nothing new.
  const int64_t calm = drawer.between("faults.calm", 1, 2);
  faults.set_calm_start_ms((calm & 1) != 0 ? 15 * election_ms : 0);
  faults.set_calm_end_ms((calm & 2) != 0 ? 15 * election_ms : 0);
  // Choose at random which types of faults the run has: network faults, process faults, slowness
  // and disk faults. Each of the four bits of `classes` enables one type, and at least one bit is
  // set.
  const int64_t classes = drawer.between("faults.classes", 1, 15);
  const bool network = (classes & 1) != 0 && nodes > 1;
  const bool process = (classes & 2) != 0 || nodes == 1;
  const bool slow = (classes & 4) != 0;
  const bool disk = (classes & 8) != 0;
  const google::protobuf::Descriptor* descriptor = faults.GetDescriptor();
  const google::protobuf::Reflection* reflection = faults.GetReflection();
  for (const FaultKind kind : random_kinds()) {
    const FaultTraits& traits = traits_of(kind);
    const bool on = (traits.group == FaultGroup::kNetwork && network) ||
                    (traits.group == FaultGroup::kProcess && process) ||
                    (traits.group == FaultGroup::kSlow && slow) ||
                    (traits.group == FaultGroup::kDisk && disk);
    const FieldDescriptor* field = descriptor->FindFieldByNumber(kind + 2);
    const std::string path = "faults." + std::string(field->name());
    const bool drawn = on && nodes >= traits.nodes_min;
    reflection->SetInt64(&faults, field, drawn ? drawer.one_of(path, {0, 1, 1, 4}) : 0);
  }
  faults.set_damage_majority(0);
  faults.set_first_start(0);
  faults.set_rare_paths(0);
  // An "aimed" fault begins at a certain event, such as an election, instead of at a random time.
  // Choose what percentage of the faults is aimed.
  faults.set_aimed_percent(drawer.one_of("faults.aimed_percent", {0, 0, 40, 80}));
  // Make sure that each enabled category, such as network faults, has at least one fault that can
  // occur. The random weights chosen above could all be 0, and a fault with weight 0 never occurs.
  if (network) faults.set_partition(faults.partition() + 1);
  if (process) faults.set_crash(faults.crash() + 1);
  if (slow) faults.set_slow_disk(faults.slow_disk() + 1);
  if (disk) faults.set_sync_fails(faults.sync_fails() + 1);
}

// Cuts off each new leader soon after its election. This fills the logs with uncommitted entries
// from several different leaders.
void isolate_new_leaders(Params& params) {
  params.mutable_faults()->set_isolate_leader(1);
  params.mutable_faults()->set_aimed_percent(100);
}

void stop_automatic_snapshots(Params::Raft& raft) {
  raft.set_snapshot_bytes(1'000'000'000);
  raft.set_snapshot_interval_ms(100'000 * raft.election_timeout_ms());
}

// A follower crashes and falls behind, the leader starts sending it a snapshot, and the next leader
// sends log entries instead.
void let_followers_lag(Params& params) {
  Params::Faults& faults = *params.mutable_faults();
  faults.set_crash(1);
  faults.set_take_snapshot(1);
  faults.set_transfer(1);
  // The next leader must still have the entries, and TAKE_SNAPSHOT must really discard them.
  stop_automatic_snapshots(*params.mutable_raft());
  params.mutable_raft()->set_kept_log_bytes(0);
}

// Leaders with leases are cut off, paused and replaced (see sim/plan/companions.h).
void replace_leaders_with_leases(Params& params) {
  Params::Faults& faults = *params.mutable_faults();
  for (const FaultKind kind : {PAUSE, FALSE_ALARM, SLOW_LINK}) set_weight(faults, kind, 1);
  for (const FaultKind kind : {ISOLATE_LEADER, TRANSFER}) set_weight(faults, kind, 4);
  faults.set_length_ms_max(3 * params.raft().election_timeout_ms());
  faults.set_interval_ms(2 * params.raft().election_timeout_ms());
  params.mutable_raft()->set_lease_ms(params.raft().election_timeout_ms());
  params.mutable_workload()->set_get_percent(60);
}

// Sessions, keys and counters expire while slow snapshots are taken, and restarts load them.
void expire_during_snapshots(Params& params) {
  Params::Faults& faults = *params.mutable_faults();
  for (const FaultKind kind : {DISK_STALL, CLOCK_JUMP, CRASH}) set_weight(faults, kind, 1);
  faults.set_take_snapshot(3);
  faults.set_aimed_percent(80);
  faults.set_length_ms_max(4 * params.raft().election_timeout_ms());
  stop_automatic_snapshots(*params.mutable_raft());
  params.mutable_raft()->set_snapshot_piece_bytes(1);
  params.mutable_raft()->set_feature_level(4);
  Params::Workload& workload = *params.mutable_workload();
  workload.set_session_timeout_ms(2 * params.raft().election_timeout_ms());
  workload.set_idle_percent(5);
  workload.set_lifetime_percent(30);
  // Only the keys of increments by 0 expire during a run.
  workload.set_keyed_percent(30);
  workload.set_zero_percent(50);
  workload.set_keys_max(100);
}

// Keeps the state so small that add_small_disks() lets the disks stay small for good.
void leave_room_only_by_compaction(Params& params) {
  Params::Faults& faults = *params.mutable_faults();
  for (const FaultKind kind : {PARTITION, CRASH, KILL, TRANSFER, DISK_FULL}) {
    set_weight(faults, kind, 1);
  }
  faults.set_interval_ms(6 * params.raft().election_timeout_ms());
  stop_automatic_snapshots(*params.mutable_raft());
  params.mutable_raft()->set_snapshot_piece_bytes(65536);
  params.mutable_disk()->set_segment_bytes(16384);
  Params::Workload& workload = *params.mutable_workload();
  workload.set_keys_max(10);
  workload.set_sessions_max(2 * workload.clients());
  workload.set_session_timeout_ms(3 * params.raft().election_timeout_ms());
}

// In about one run in three, replaces the random mix of faults with a "theme": a few faults chosen
// to provoke one rare, dangerous situation.
void draw_theme(const ParamDrawer& drawer, int64_t election_ms, Params& params) {
  // Each row gets one seed in twenty. The first two are only for the node level.
  constexpr void (*kThemes[])(Params&) = {leave_room_only_by_compaction,
                                          expire_during_snapshots,
                                          replace_leaders_with_leases,
                                          isolate_new_leaders,
                                          isolate_new_leaders,
                                          let_followers_lag,
                                          let_followers_lag};
  const int64_t row = drawer.between("theme", std::ssize(kThemes) - 20, std::ssize(kThemes) - 1);
  if (row < (is_server_level(params) ? 2 : 0) || params.nodes() - params.spares() < 3) return;
  Params::Faults& faults = *params.mutable_faults();
  for (const FaultKind kind : random_kinds()) {
    set_weight(faults, kind, 0);
  }
  faults.set_interval_ms(election_ms);
  faults.set_calm_start_ms(0);
  faults.set_calm_end_ms(15 * election_ms);
  faults.set_aimed_percent(50);
  kThemes[row](params);
}

// Returns true if most runs do not use this group of parameters, and so leave it out.
bool is_optional(const google::protobuf::Descriptor& group) {
  return &group == Params::Tcp::descriptor() || &group == Params::Server::descriptor();
}

std::string field_error(const ProtoMessage& message, const FieldDescriptor& field,
                        const std::string& path) {
  const auto* reflection = message.GetReflection();
  if (field.cpp_type() == FieldDescriptor::CPPTYPE_ENUM) return {};
  if (!reflection->HasField(message, &field)) {
    return is_optional(*message.GetDescriptor()) ? "" : fmt::format("{} is not set", path);
  }
  if (field.cpp_type() != FieldDescriptor::CPPTYPE_INT64) return {};
  const int64_t value = reflection->GetInt64(message, &field);
  const int64_t low = field.options().GetExtension(min);
  const int64_t high = field.options().GetExtension(max);
  if (value >= low && value <= high) return {};
  return fmt::format("{} is {}; it must lie within {} .. {}", path, value, low, high);
}

std::string ranges_error(const ProtoMessage& message, const std::string& prefix) {
  const auto* descriptor = message.GetDescriptor();
  for (int i = 0; i < descriptor->field_count(); ++i) {
    const FieldDescriptor& field = *descriptor->field(i);
    const std::string path = prefix + std::string(field.name());
    const std::string error =
        field.cpp_type() == FieldDescriptor::CPPTYPE_MESSAGE
            ? ranges_error(message.GetReflection()->GetMessage(message, &field), path + ".")
            : field_error(message, field, path);
    if (!error.empty()) return error;
  }
  return {};
}

// Gives each parameter in `group` the default value from scenario.proto.
void set_defaults(ProtoMessage& group) {
  const auto& reflection = *group.GetReflection();
  for (int i = 0; i < group.GetDescriptor()->field_count(); ++i) {
    const FieldDescriptor* field = group.GetDescriptor()->field(i);
    if (field->cpp_type() == FieldDescriptor::CPPTYPE_MESSAGE) {
      if (is_optional(*field->message_type())) continue;
      set_defaults(*reflection.MutableMessage(&group, field));
    } else if (field->cpp_type() == FieldDescriptor::CPPTYPE_BOOL) {
      reflection.SetBool(&group, field, field->default_value_bool());
    } else if (field->cpp_type() == FieldDescriptor::CPPTYPE_INT64) {
      reflection.SetInt64(&group, field, field->default_value_int64());
    }
  }
}

std::string order_error(std::string_view low_name, int64_t low, std::string_view high_name,
                        int64_t high) {
  if (low <= high) return {};
  return fmt::format("{} ({}) must not be greater than {} ({})", low_name, low, high_name, high);
}

}  // namespace

Params calm_params() {
  Params params;
  set_defaults(params);
  return params;
}

Params draw_params(uint64_t seed, Params::Level level, int64_t groups) {
  const ParamDrawer drawer(seed);
  Params params;
  // Spares are nodes that do not belong to the group when the run begins. In one of four runs,
  // there are one or two spares, and a simulated administrator can add them to the group.
  params.set_spares(drawer.one_of("spares", {0, 0, 0, 0, 0, 0, 1, 2}));
  params.set_nodes(drawer.one_of("nodes", {3, 3, 3, 5, 5, 4, 2, 7, 1}) + params.spares());
  params.set_event_count_max(2'000'000);
  params.set_steady_ms(0);
  params.set_boot_seed(0);
  params.set_service_ms(0);
  params.set_groups(groups);
  draw_raft(drawer, level, *params.mutable_raft());
  const int64_t election_ms = params.raft().election_timeout_ms();
  // Give larger clusters less simulated time. They have more events per simulated second, so their
  // runs would otherwise take too long.
  const int64_t timeouts = drawer.between("duration_ms", 40, 160);
  params.set_duration_ms(election_ms * (30 + timeouts * 4 / (params.nodes() + 1)));
  draw_network(drawer, election_ms, *params.mutable_network());
  draw_disk(drawer, election_ms, *params.mutable_disk());
  draw_clock(drawer, *params.mutable_clock());
  draw_workload(drawer, election_ms, *params.mutable_workload());
  if (level == Params::SERVER) draw_server(drawer, params);
  if (params.raft().feature_level() < 2) params.mutable_workload()->set_lifetime_percent(0);
  // An idle client pauses for twice the session timeout, so that its session expires. Disable such
  // pauses if a single pause would take more than a tenth of the run.
  const int64_t idle_ms = 2 * params.workload().session_timeout_ms();
  if (idle_ms * 10 > params.duration_ms()) params.mutable_workload()->set_idle_percent(0);
  // Choose roughly how many operations the clients should send in this run. The pauses between
  // their operations are computed from this number.
  auto& workload = *params.mutable_workload();
  const int64_t operations_max =
      drawer.one_of("workload.think_us_max", {400, 1000, 2500}) / (level == Params::SERVER ? 2 : 1);
  const int64_t capacity = params.duration_ms() * 1000 * entries_per_round(params) /
                           std::max<int64_t>(1, round_us(params));
  const int64_t operations = std::clamp<int64_t>(capacity / 3, 20, operations_max);
  const int64_t lanes = workload.clients() * workload.pipeline();
  workload.set_think_us_max(2 * params.duration_ms() * 1000 * lanes / operations);
  // Frequent retries could keep another system overloaded forever. So they get at most a third of
  // the capacity. Runs with strain have no such limit.
  workload.set_attempt_timeout_ms(
      std::max(workload.attempt_timeout_ms(),
               3 * params.duration_ms() * lanes / std::max<int64_t>(1, capacity)));
  draw_faults(drawer, election_ms, params.nodes(), *params.mutable_faults());
  if (level == Params::SERVER) draw_server_faults(drawer, params);
  draw_theme(drawer, election_ms, params);
  // Leader leases are only safe if clocks do not jump. So disable them in runs with clock jumps, or
  // correct code could fail the test.
  if (params.faults().clock_jump() > 0) params.mutable_raft()->set_lease_ms(0);
  // If the run has spare nodes that can join the group, allow two more kinds of faults:
  // - An administrator changes the members of the group.
  // - An administrator replaces a node whose data is lost.
  auto& faults = *params.mutable_faults();
  if (params.spares() > 0) {
    // No faults during the first 15 election timeouts. This lets some requests succeed, so we have
    // something to check even if the cluster later fails for good (which disk damage after a
    // membership change can cause).
    faults.set_calm_start_ms(15 * election_ms);
    faults.set_change_members(drawer.one_of("faults.change_members", {2, 8}));
    if (params.nodes() >= traits_of(NEW_DISK).nodes_min) {
      faults.set_new_disk(drawer.one_of("faults.new_disk", {0, 1, 4}));
    }
  }
  // Shorten the interval between faults if necessary, so that about four faults fit into the run.
  // With only one or two, it could easily happen that none has an effect, for example because the
  // node to be crashed is already down.
  const int64_t window_ms = params.duration_ms() - faults.calm_start_ms() - faults.calm_end_ms();
  faults.set_interval_ms(std::min(faults.interval_ms(), window_ms / 4));
  // Double the number of events after which a run counts as hung. With one-byte snapshot pieces,
  // even a healthy run can exceed the normal limit (seed 110000622 did).
  if (params.raft().snapshot_piece_bytes() == 1) {
    params.set_event_count_max(2 * params.event_count_max());
  }
  return params;
}

void fit_event_limit_to_duration(Params& params) {
  constexpr int64_t kLimitMax = 1'000'000'000;  // as in scenario.proto
  const int64_t idle_events_per_ms = std::max<int64_t>(5, params.nodes() * params.groups());
  params.set_event_count_max(std::max(
      params.event_count_max(), std::min(kLimitMax, idle_events_per_ms * params.duration_ms())));
}

void fit_to_larger_state(Params& params) {
  constexpr int64_t kBytesOfTenEntries = 300;
  Params::Raft& raft = *params.mutable_raft();
  if (raft.snapshot_piece_bytes() > 1) return;
  // Sending a snapshot in tiny pieces takes many simulator events. Take snapshots less often, or
  // the run could exceed its event limit.
  raft.set_snapshot_bytes(std::max(raft.snapshot_bytes(), kBytesOfTenEntries));
}

std::string set_param(Params& params, std::string_view assignment) {
  const size_t equals = assignment.find('=');
  if (equals == std::string_view::npos) {
    return fmt::format("'{}' must have the form path=value, such as network.loss_ppm=1000",
                       assignment);
  }
  const std::string path(trimmed(assignment.substr(0, equals)));
  const std::string value(trimmed(assignment.substr(equals + 1)));
  ProtoMessage* message = &params;
  size_t begin = 0;
  for (size_t dot = path.find('.'); dot != std::string::npos; dot = path.find('.', begin)) {
    const auto* field = message->GetDescriptor()->FindFieldByName(path.substr(begin, dot - begin));
    if (field == nullptr || field->cpp_type() != FieldDescriptor::CPPTYPE_MESSAGE) {
      return fmt::format("no group of parameters is called '{}'", path.substr(0, dot));
    }
    message = message->GetReflection()->MutableMessage(message, field);
    begin = dot + 1;
  }
  const std::string name = path.substr(begin);
  const auto* field = message->GetDescriptor()->FindFieldByName(name);
  if (field == nullptr || field->cpp_type() == FieldDescriptor::CPPTYPE_MESSAGE) {
    return fmt::format("no parameter is called '{}'; `run --parameters` prints all of them", path);
  }
  if (field->cpp_type() == FieldDescriptor::CPPTYPE_ENUM) return set_level(params, value);
  if (field->cpp_type() == FieldDescriptor::CPPTYPE_BOOL) {
    if (value != "true" && value != "false") {
      return fmt::format("{} must be 'true' or 'false', not '{}'", path, value);
    }
    message->GetReflection()->SetBool(message, field, value == "true");
    return {};
  }
  int64_t number = 0;
  const CleanText plain = plain_number(name, value);
  if (!plain.ok()) return fmt::format("{} must be an integer, but {}", path, plain.error);
  if (!read_integer(plain.text, number)) {
    return fmt::format("{} must be an integer of 64 bits, not {}", path, excerpt(value));
  }
  message->GetReflection()->SetInt64(message, field, number);
  return field_error(*message, *field, path);
}

std::string params_error(const Params& params) {
  std::string error = ranges_error(params, "");
  if (!error.empty()) return error;
  const auto& raft = params.raft();
  const auto& network = params.network();
  const auto& disk = params.disk();
  const std::string errors[] = {
      order_error("spares + 1", params.spares() + 1, "nodes", params.nodes()),
      order_error("raft.heartbeat_ms", raft.heartbeat_ms(), "half of raft.election_timeout_ms",
                  raft.election_timeout_ms() / 2),
      params.workload().map() && params.workload().records()
          ? "workload.map and workload.records choose different state machines; set only one of "
            "them"
          : "",
      order_error("raft.deferral_us", raft.deferral_us(), "1000 times raft.heartbeat_ms",
                  1000 * raft.heartbeat_ms()),
      order_error("raft.lease_ms", raft.lease_ms(), "raft.election_timeout_ms",
                  raft.election_timeout_ms()),
      order_error("network.latency_us_min", network.latency_us_min(), "network.latency_us_max",
                  network.latency_us_max()),
      order_error("disk.write_us_min", disk.write_us_min(), "disk.write_us_max",
                  disk.write_us_max()),
      order_error("disk.sync_us_min", disk.sync_us_min(), "disk.sync_us_max", disk.sync_us_max()),
  };
  for (const std::string& found : errors) {
    if (!found.empty()) return found;
  }
  return {};
}

std::string params_text(const Params& params) {
  google::protobuf::TextFormat::Printer printer;
  printer.SetSingleLineMode(true);
  std::string text;
  (void)printer.PrintToString(params, &text);
  if (!text.empty() && text.back() == ' ') text.pop_back();
  return text;
}

}  // namespace tally::sim
