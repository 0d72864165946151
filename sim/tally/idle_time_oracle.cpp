#include "sim/tally/idle_time_oracle.h"

#include <fmt/format.h>

#include <algorithm>
#include <utility>

#include "sim/raft/raft_oracles.h"

namespace tally::sim {
namespace {

constexpr uint64_t kNsPerMs = 1'000'000;
constexpr uint64_t kLatenessMaxNs = 50 * kNsPerMs;

// Returns true if `node` leads, has nothing under way, and nothing keeps it from appending.
bool is_idle_leader(const Node& node) {
  const Raft& raft = node.raft();
  return raft.is_leader() && node.state().applied_index() == raft.log().last_index() &&
         node.feature_level() >= FeatureLevel::k2 && raft.transfer_to() == kNoNode &&
         !node.is_disk_full() && !raft.is_quorum_disk_full();
}

bool is_late(const Node& node, uint64_t commit_ns) {
  const ReplicatedState& state = node.state();
  const LogTime expiry = state.machine().next_expiry();
  if (expiry == kEndOfLogTime && state.last_key_expiry() == kEndOfLogTime) return false;
  const uint64_t pause_ns = std::max(
      static_cast<uint64_t>(node.config().raft.election_timeout_min.count()), 3 * commit_ns);
  const LogTime due = std::clamp(expiry, state.log_time(), state.log_time() + pause_ns);
  return node.estimated_log_time() > due + kLatenessMaxNs;
}

}  // namespace

void IdleTimeOracle::after_step(const Node& node, RaftOracles& oracles) {
  const Raft& raft = node.raft();
  if (raft.id().value() >= work_.size()) work_.resize(raft.id().value() + 1);
  Work& work = work_[raft.id().value()];
  if (!raft.is_leader()) {
    work = {};
    return;
  }
  const LogTime now = node.estimated_log_time();
  work.since = std::min(work.since, now);
  work.longest_ns = std::max(work.longest_ns, now - work.since);
  if (node.state().applied_index() == raft.log().last_index()) work.since = kEndOfLogTime;
  if (!is_idle_leader(node) || !is_late(node, work.longest_ns)) return work.late_after.reset();
  // A sole voter keeps the pace of its learners, which no commit shows.
  const auto timeout_ns = static_cast<uint64_t>(node.config().request_timeout.count());
  if (raft.members().voter_count() == 1 && raft.members().list().size() > 1) {
    work.longest_ns = std::max(work.longest_ns, timeout_ns / 3 + 1);
    if (!is_late(node, work.longest_ns)) {
      oracles.excuse(excuse::kLearnersSetThePace, "the leader may be waiting for a learner");
      return work.late_after.reset();
    }
  }
  if (std::exchange(work.late_after, raft.log().last_index()) != raft.log().last_index()) return;
  oracles.violate(
      Oracle::kLifetimes, "time stands still while nobody writes",
      mentioning("the leader {} has appended nothing for {} ms after entry {}, although a counter "
                 "or a key waits for the end of its lifetime",
                 raft.id(), (node.estimated_log_time() - node.state().log_time()) / kNsPerMs,
                 raft.log().last_index()));
}

}  // namespace tally::sim
