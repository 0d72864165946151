#include "sim/world/service_oracle.h"

#include <fmt/format.h>

#include <algorithm>

#include "sim/world/excuses.h"

namespace tally::sim {
namespace {

// Enough for an election, and for the clients to find the new leader.
constexpr int64_t kSettleTimeouts = 8;
// A run fails if it has this many failed reads or writes, and they are more than a third of all.
constexpr uint64_t kFailedCountMin = 20;

// Returns true if the network and the disks are so good that no operation should run out of time.
bool leaves_time_to_serve(const Params& params) {
  const auto& network = params.network();
  const auto& disk = params.disk();
  const int64_t lost_ppm =
      network.loss_ppm() + network.codec_ppm() * network.corrupt_ppm() / kMillion;
  const int64_t round_us = 2 * network.latency_us_max() + params.raft().grouping_us() +
                           2 * (disk.write_us_max() + disk.sync_us_max());
  const int64_t patience_ms = std::min(
      {params.raft().election_timeout_ms(), params.raft().request_timeout_ms(),
       params.workload().attempt_timeout_ms(), params.workload().operation_timeout_ms() / 4});
  // In a queue, a late message holds up all others. Two voters have no other link to keep a leader.
  const bool stalls_only_link =
      network.fifo() && network.heavy_tail_ppm() > 0 && params.nodes() - params.spares() == 2 &&
      20 * network.latency_us_max() > 1000 * params.raft().election_timeout_ms();
  return !stalls_only_link && lost_ppm <= 10'000 && network.heavy_tail_ppm() <= 20'000 &&
         network.bandwidth_bytes_per_ms() == 0 && 3 * round_us <= 1000 * patience_ms;
}

}  // namespace

ServiceOracle::ServiceOracle(const Params& params)
    : is_enabled_(leaves_time_to_serve(params)),
      settle_time_(kSettleTimeouts * ms(params.raft().election_timeout_ms())) {}

void ServiceOracle::on_finished(const Finished& operation, VirtualTime undisturbed_since,
                                std::string_view excuse) {
  const bool is_judged = operation.began_at - settle_time_ >= undisturbed_since;
  if (operation.port) {
    PortCounts& counts = ports_[{*operation.port, operation.is_read}];
    counts.has_served |= operation.outcome == Outcome::kOk;
    if (is_judged && operation.outcome != Outcome::kOk) ++counts.failed[excuse];
    return;
  }
  if (!is_judged) return;
  // A full table of sessions, or their expiry, is a limit that the run has asked for.
  if (operation.reason == Reason::kSessionsFull || operation.reason == Reason::kExpired) return;
  if (operation.reason == Reason::kRecordsFull) return;  // and so is server.counters_max
  // No group may accept a new command while a member that has never been seen could be older.
  if (operation.reason == Reason::kNotUpdated) return;
  Counts& counts = counts_[{excuse, operation.is_read}];
  ++counts.judged;
  // A query that the state machine refuses, or whose reply is too long, has got its answer.
  const bool is_refused_query = operation.is_read && operation.reason == Reason::kBadRequest;
  const bool is_served = operation.outcome == Outcome::kOk || is_refused_query ||
                         operation.reason == Reason::kRefused ||
                         operation.outcome == Outcome::kRejected;
  if (!is_served) ++counts.failed;
}

void ServiceOracle::judge(Oracles& oracles) const {
  const auto blame = [&](std::string_view excuse, std::string_view clause,
                         const std::string& text) {
    if (!is_enabled_) return oracles.excuse(excuse::kNoTimeToServe, text);
    if (!excuse.empty()) return oracles.excuse(excuse, text);
    oracles.violate("service", clause, text);
  };
  for (const auto& [kind, counts] : counts_) {
    if (counts.failed < kFailedCountMin || 3 * counts.failed <= counts.judged) continue;
    blame(kind.first, "an undisturbed cluster does not serve its clients",
          fmt::format("{} of the {} {} that ordinary clients made while a quorum was "
                      "undisturbed have failed or ended as unknown",
                      counts.failed, counts.judged, kind.second ? "reads" : "writes"));
  }
  for (const auto& [kind, counts] : ports_) {
    for (const auto& [excuse, failed] : counts.failed) {
      if (counts.has_served || failed < kFailedCountMin) continue;
      blame(excuse, "a port serves none of its clients",
            fmt::format("no {} at the {} port has succeeded, although {} were made while a "
                        "quorum was undisturbed",
                        kind.second ? "read" : "write", ClientOperation::Via_Name(kind.first),
                        failed));
    }
  }
}

}  // namespace tally::sim
