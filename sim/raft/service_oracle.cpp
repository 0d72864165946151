#include "sim/raft/service_oracle.h"

#include <fmt/format.h>

#include <algorithm>

#include "sim/plan/progress.h"
#include "sim/world/excuses.h"
#include "sim/world/narrator.h"

namespace tally::sim {
namespace {

// Enough for an election, and for the clients to find the new leader.
constexpr int64_t kSettleTimeouts = 8;
// A run fails if it has this many failed reads or writes, and they are more than a third of all.
constexpr uint64_t kFailedCountMin = 20;
// A client starves if so many of its writes are refused as an excess, and none is ever served.
constexpr uint64_t kStarvedCountMin = 48;

bool is_too_many(uint64_t failed_count, uint64_t count) {
  return failed_count >= kFailedCountMin && 3 * failed_count > count;
}

}  // namespace

ServiceOracle::ServiceOracle(const Params& params)
    : is_enabled_(leaves_time_to_serve(params)),
      has_noise_(params.network().heavy_tail_ppm() > 0 || params.network().loss_ppm() > 0),
      settle_time_(kSettleTimeouts * ms(pace_ms(params))),
      round_(us(round_us(params))),
      writes_per_round_(std::min(sure_entries_per_round(params), params.raft().waiting_requests())),
      promises_turns_(params.raft().waiting_requests() >=
                      4 * params.workload().clients() * params.workload().pipeline()) {}

VirtualTime ServiceOracle::calm_after(VirtualTime disturbed_until) const {
  const bool has_end = is_enabled_ && disturbed_until != VirtualTime::max();
  return has_end ? disturbed_until + settle_time_ : VirtualTime::max();
}

bool ServiceOracle::is_shed(const Finished& operation) const {
  return operation.outcome == Outcome::kNotApplied &&
         operation.in_flight_count > writes_per_round_ &&
         (operation.reason == Reason::kBusy || operation.reason == Reason::kTimedOut ||
          operation.reason == Reason::kWindow);
}

bool ServiceOracle::is_beside_useful_work(const Finished& operation) const {
  // The client has run too far ahead of a command that keeps being refused. That one is judged.
  if (operation.reason == Reason::kWindow) return true;
  return 4 * operation.served_write_count * round_ >= writes_per_round_ * operation.took;
}

void ServiceOracle::on_finished(const Finished& operation, VirtualTime undisturbed_since,
                                std::string_view excuse) {
  const bool is_judged = operation.began_at - settle_time_ >= undisturbed_since;
  if (operation.port) {
    PortCounts& counts = ports_[{*operation.port, operation.is_read}];
    counts.has_served |= operation.outcome == Outcome::kOk;
    if (is_judged && operation.outcome != Outcome::kOk) ++counts.failed[excuse];
    return;
  }
  if (!operation.is_read &&
      (operation.outcome == Outcome::kOk || operation.outcome == Outcome::kRejected)) {
    ++writes_by_client_[operation.client].served;
  }
  if (!is_judged) return;
  // A full table of sessions, or their expiry, is a limit that the run has asked for.
  if (operation.reason == Reason::kSessionsFull || operation.reason == Reason::kExpired) return;
  if (operation.reason == Reason::kRecordsFull) return;  // and so is server.counters_max
  // No group may accept a new command while a member that has never been seen could be older.
  if (operation.reason == Reason::kNotUpdated) return;
  Counts& counts = counts_[{excuse, operation.is_read}];
  ++counts.judged;
  if (is_shed(operation)) {
    ++counts.shed;
    if (is_beside_useful_work(operation)) {
      if (!operation.is_read && excuse.empty()) ++writes_by_client_[operation.client].excess;
      return;
    }
    ++counts.shed_failed;
  }
  // A query that the state machine refuses, or whose reply is too long, has got its answer.
  const bool is_refused_query = operation.is_read && operation.reason == Reason::kBadRequest;
  const bool is_served = operation.outcome == Outcome::kOk || is_refused_query ||
                         operation.reason == Reason::kRefused ||
                         operation.outcome == Outcome::kRejected;
  if (is_served) return;
  ++counts.failed;
  ++counts.failures[{operation.outcome, operation.reason}];
}

void ServiceOracle::judge(Oracles& oracles) const {
  const auto blame = [&](std::string_view excuse, std::string_view clause,
                         const std::string& text) {
    if (!is_enabled_) return oracles.excuse(excuse::kNoTimeToServe, text);
    if (!excuse.empty()) return oracles.excuse(excuse, text);
    oracles.violate("service", clause, text);
  };
  for (const auto& [kind, counts] : counts_) {
    const bool fails_admitted =
        !has_noise_ && is_too_many(counts.failed - counts.shed_failed, counts.judged - counts.shed);
    if (!fails_admitted && !is_too_many(counts.failed, counts.judged)) continue;
    std::string ways;
    for (const auto& [way, count] : counts.failures) {
      add_to_list(ways, ", ",
                  fmt::format("{} {} ({})", count, to_string(way.first), to_string(way.second)));
    }
    blame(kind.first, "an undisturbed cluster does not serve its clients",
          fmt::format("{} of the {} {} that ordinary clients made while a quorum was "
                      "undisturbed have failed: {}",
                      counts.failed, counts.judged, kind.second ? "reads" : "writes", ways));
  }
  for (const auto& [client, writes] : writes_by_client_) {
    if (!promises_turns_ || writes.served > 0 || writes.excess < kStarvedCountMin) continue;
    blame({}, "an overloaded cluster starves a client",
          fmt::format("all {} writes of client {} were refused while other clients were served",
                      writes.excess, client));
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
