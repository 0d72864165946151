#include "sim/plan/progress.h"

#include <algorithm>

#include "sim/plan/fault_kinds.h"
#include "sim/plan/levels.h"
#include "sim/plan/plan.h"

namespace tally::sim {
namespace {

// About what an increment takes in a log entry.
constexpr int64_t kIncrementBytes = 64;

int64_t log_write_us(const Params& params) {
  const auto& disk = params.disk();
  const int64_t call_us = disk.write_us_max() + disk.sync_us_max();
  if (disk.bytes_per_ms() == 0) return (disk.confirm_syncs() ? 2 : 1) * call_us;
  // The batch, its sync and its marker each wait in the queue: behind the next segment, a snapshot,
  // and the other groups.
  const int64_t bytes = disk.segment_bytes() / 4 + entries_per_round(params) * kIncrementBytes;
  return params.groups() *
         ((disk.confirm_syncs() ? 4 : 3) * call_us + 1000 * bytes / disk.bytes_per_ms());
}

// The time that nodes and clients give one round.
int64_t patience_us(const Params& params) {
  // An operation may have to find the leader, open a session, and try again.
  const Params::Workload& workload = params.workload();
  return std::min({1000 * params.raft().request_timeout_ms(), 1000 * workload.attempt_timeout_ms(),
                   250 * workload.operation_timeout_ms()});
}

}  // namespace

int64_t round_us(const Params& params) {
  const int64_t trips = params.raft().inflight_appends() == 1 ? 2 : 1;
  return trips * 2 * params.network().latency_us_max() + params.raft().grouping_us() +
         2 * log_write_us(params);
}

int64_t entries_per_round(const Params& params) {
  const Params::Raft& raft = params.raft();
  const int64_t per_append =
      std::clamp<int64_t>(raft.append_bytes() / kIncrementBytes, 1, raft.append_entries());
  return std::min<int64_t>(64, per_append * raft.inflight_appends());
}

int64_t pace_ms(const Params& params) {
  return std::max(params.raft().election_timeout_ms(), round_us(params) / 1000);
}

int64_t outage_ms_max(const Params& params, int64_t outsider_count) {
  // A turn is the time to find a leader out, and to elect the next. A client may need a request's
  // timeout to move on, and a split vote costs up to eight rounds.
  const int64_t turn_ms = params.raft().request_timeout_ms() +
                          10 * params.raft().election_timeout_ms() + 24 * round_us(params) / 1000;
  // The timeouts of connections do not depend on the election timeout.
  const int64_t reconnect_ms = is_server_level(params) ? 5000 : 0;
  return (outsider_count + 1) * turn_ms + reconnect_ms;
}

int64_t attempt_us_min(const Params& params) {
  // A node's greeting lists all members. Each time that it fills the stream costs a round trip.
  const int64_t greeting_bytes = 100 + 60 * (params.nodes() + params.spares());
  const int64_t refills =
      is_server_level(params) ? greeting_bytes / params.tcp().client_buffer_bytes() : 0;
  // The handshake of TLS leaves no time to spare for a name whose first address is dead.
  return (params.server().tls() > 0 ? 5 : 3) * round_us(params) +
         refills * 2 * params.network().latency_us_max();
}

bool outlasts_timeouts(const Params& params) { return round_us(params) > patience_us(params); }

int64_t shortest_timeout_us(const Params& params) {
  return std::min(1000 * params.raft().election_timeout_ms(), patience_us(params));
}

bool has_bounded_files(const Params& params) {
  for (const FaultKind kind : random_kinds()) {
    if (traits_of(kind).damages_disk && weight_of(params.faults(), kind) > 0) return false;
  }
  const Params::Raft& raft = params.raft();
  return !is_server_level(params) && params.spares() == 0 &&
         raft.snapshot_bytes() >= 1'000'000'000 && raft.snapshot_piece_bytes() >= 65536 &&
         raft.snapshot_interval_ms() > params.duration_ms() &&
         params.disk().segment_bytes() > 2 * kSnapshotBytesMax &&
         params.workload().keys_max() <= 10 && params.workload().names() <= 8 &&
         params.workload().sessions_max() <= 16;
}

}  // namespace tally::sim
