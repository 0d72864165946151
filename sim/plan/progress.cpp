#include "sim/plan/progress.h"

#include <algorithm>

#include "sim/plan/fault_kinds.h"
#include "sim/plan/levels.h"
#include "sim/plan/plan.h"

namespace tally::sim {
namespace {

// About what an increment takes in a log entry.
constexpr int64_t kIncrementBytes = 64;

int64_t entries_in(int64_t append_count, const Params::Raft& raft) {
  const int64_t per_append =
      std::clamp<int64_t>(raft.append_bytes() / kIncrementBytes, 1, raft.append_entries());
  return std::min<int64_t>(64, per_append * append_count);
}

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

// An operation may have to find the leader, open a session, and try again.
int64_t patience_us(const Params& params) {
  return 1000 *
         std::min(params.raft().request_timeout_ms(), params.workload().operation_timeout_ms() / 4);
}

// TCP keeps the order, and so does the queue of a link.
bool keeps_order(const Params& params) {
  return params.network().fifo() || is_server_level(params);
}

bool has_steady_links(const Params& params) {
  const auto& network = params.network();
  const int64_t lost_ppm =
      network.loss_ppm() + network.codec_ppm() * network.corrupt_ppm() / 1'000'000;
  // In a queue, a late message holds up all others. Two voters have no other link to keep a leader,
  // and on slow links, the silence is long enough for any election.
  const int64_t election_us = 1000 * params.raft().election_timeout_ms();
  const int64_t late_us = 20 * network.latency_us_max();
  const bool costs_leader =
      (params.nodes() - params.spares() == 2 ? late_us : late_us / 2) > election_us;
  // And no request is served while a message that is later than its timeout holds up its link.
  const bool stalls =
      network.heavy_tail_ppm() > 0 && ((network.fifo() && costs_leader) ||
                                       (keeps_order(params) && late_us > 2 * patience_us(params)));
  return !stalls && lost_ppm <= 10'000 && network.heavy_tail_ppm() <= 20'000 &&
         network.bandwidth_bytes_per_ms() == 0;
}

}  // namespace

int64_t round_us(const Params& params) {
  const int64_t trips = params.raft().inflight_appends() == 1 ? 2 : 1;
  return trips * 2 * params.network().latency_us_max() + params.raft().grouping_us() +
         2 * log_write_us(params);
}

int64_t entries_per_round(const Params& params) {
  return entries_in(params.raft().inflight_appends(), params.raft());
}

int64_t sure_entries_per_round(const Params& params) {
  // A follower refuses an append that has overtaken another (thesis §10.2.2).
  return keeps_order(params) ? entries_per_round(params) : entries_in(1, params.raft());
}

int64_t pace_ms(const Params& params) {
  return std::max(params.raft().election_timeout_ms(), round_us(params) / 1000);
}

int64_t attempt_us_min(const Params& params) {
  // The handshake of TLS leaves no time to spare for a name whose first address is dead.
  return (params.server().tls() > 0 ? 5 : 3) * round_us(params);
}

bool rounds_fit_requests(const Params& params) {
  return 3 * round_us(params) <= patience_us(params);
}

bool leaves_time_to_serve(const Params& params) {
  return rounds_fit_requests(params) && has_steady_links(params);
}

bool has_time_to_spare(const Params& params) {
  return leaves_time_to_serve(params) && 6 * round_us(params) <= patience_us(params) &&
         sure_entries_per_round(params) == entries_per_round(params);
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
