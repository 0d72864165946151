#include "sim/raft/service_oracle.h"

#include <fmt/format.h>

#include <algorithm>
#include <vector>

namespace tally::sim {
namespace {

constexpr int64_t kWaitFactorMax = 10;
// After fewer refusals, a long wait may be a pause of the client.
constexpr int kRefusalCountMin = 3;

bool is_stated_limit(Reason reason) {
  switch (reason) {
    case Reason::kTimedOut:  // a node may say so only if it is behind
    case Reason::kBusy:
    case Reason::kStaleSequence:
    case Reason::kWindow:
    case Reason::kExpired:
    case Reason::kSessionsFull:
    case Reason::kKeysFull:
    case Reason::kRecordsFull:
    case Reason::kNotUpdated:
    case Reason::kBadRequest: return true;  // a reply may be too long
    default: return false;
  }
}

}  // namespace

ServiceOracle::ServiceOracle(const Params& params, Oracles& oracles)
    : oracles_(oracles),
      promises_turns_(params.raft().waiting_requests() >=
                      4 * params.workload().clients() * params.workload().pipeline()),
      unnoticed_wait_(2 * ms(params.raft().election_timeout_ms())) {}

void ServiceOracle::count_wait(Client& client) const {
  const auto is_write = [](const auto& each) {
    return !each.second.is_read && each.second.waits_for_turn;
  };
  if (std::ranges::any_of(client.open, is_write)) {
    client.wait += oracles_.event_time() - client.counted_until;
  }
  client.counted_until = oracles_.event_time();
  client.longest_wait = std::max(client.longest_wait, client.wait);
  if (client.refusal_count >= kRefusalCountMin) {
    client.longest_refused_wait = std::max(client.longest_refused_wait, client.wait);
  }
}

void ServiceOracle::on_begin(uint32_t client, uint64_t lane, bool is_read, bool may_fail) {
  count_wait(clients_[client]);
  clients_[client].open[lane] = {.is_read = is_read, .may_fail = may_fail};
}

void ServiceOracle::on_answer(uint32_t client, Reason reason) {
  const auto found = clients_.find(client);
  if (found == clients_.end() || !is_stated_limit(reason)) return;
  Client& own = found->second;
  for (auto& [lane, open] : own.open) open.may_fail = true;
  ++own.refusal_count;
  if (reason == Reason::kBusy && promises_turns_) return;
  if (reason == Reason::kBusy && !own.open.empty()) {
    oracles_.excuse(excuse::kTurnsNotJudged, fmt::format("client {} is refused as busy", client));
  }
  for (auto& [lane, open] : own.open) open.waits_for_turn = false;
  own.wait = {};
  own.refusal_count = 0;
}

void ServiceOracle::on_end(uint32_t client, uint64_t lane, Outcome outcome, Reason reason) {
  const auto found = clients_.find(client);
  if (found == clients_.end() || !found->second.open.contains(lane)) return;
  Client& own = found->second;
  count_wait(own);
  const Open ended = own.open.extract(lane).mapped();
  const bool is_served =
      outcome == Outcome::kOk || outcome == Outcome::kRejected || reason == Reason::kRefused;
  if (is_served && !ended.is_read) {
    own.wait = {};
    own.refusal_count = 0;
  }
  if (is_served || (ended.may_fail && is_stated_limit(reason) && reason != Reason::kTimedOut))
    return;
  if (ended.may_fail) {
    return oracles_.excuse(excuse::kClientRunsOutOfTime,
                           fmt::format("an operation of client {} fails", client));
  }
  oracles_.violate(
      Oracle::kService, "a request fails in a healthy cluster",
      fmt::format("all faults were over, but a {} of client {} ends with {} ({}), "
                  "although it has met no limit",
                  ended.is_read ? "read" : "write", client, to_string(outcome), to_string(reason)));
}

size_t ServiceOracle::open_count() const {
  size_t count = 0;
  for (const auto& [number, client] : clients_) {
    for (const auto& [lane, open] : client.open) count += open.may_fail ? 0 : 1;
  }
  return count;
}

void ServiceOracle::judge_waits() {
  std::vector<Duration> waits;
  for (auto& [number, client] : clients_) {
    count_wait(client);
    if (client.longest_wait > Duration(0)) waits.push_back(client.longest_wait);
  }
  if (waits.empty()) return;
  std::ranges::sort(waits);
  // An unfair leader may starve most of its clients.
  const Duration usual = waits[waits.size() / 4];
  for (const auto& [number, client] : clients_) {
    if (client.longest_refused_wait <= std::max(unnoticed_wait_, kWaitFactorMax * usual)) continue;
    oracles_.violate(Oracle::kService, "a client waits far longer than the others",
                     fmt::format("all faults were over, but all writes of client {} were refused "
                                 "for {} ms, while others never waited longer than {} ms",
                                 number, client.longest_refused_wait / ms(1), usual / ms(1)));
  }
}

}  // namespace tally::sim
