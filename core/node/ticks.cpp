#include "core/node/ticks.h"

#include <algorithm>
#include <chrono>
#include <string>
#include <utility>

namespace tally {
namespace {

// No request of a client has this context (see Requests::next_context_).
constexpr uint64_t kTickContext = 0;
// The shortest pause before a tick. Lifetimes that end within it share one entry.
constexpr Duration kPauseMin = std::chrono::milliseconds(5);
// A change of leader loses the time since the last entry. So the pause between ticks is at most
// this fraction of the lifetime that is left, from one heartbeat interval to one election timeout.
constexpr uint64_t kTicksPerLifetime = 16;
// But it is at least this many times as long as a tick needs to be replicated, up to the timeout of
// a request.
constexpr int kRoundsPerPause = 3;

uint64_t nanoseconds(Duration duration) { return static_cast<uint64_t>(duration.count()); }

}  // namespace

void Ticks::propose_if_due() {
  if (deadline() > node_.now) return;
  const FeatureLevel level = std::max(node_.state.feature_level(), node_.raft->common_level());
  if (level > node_.state.feature_level()) {
    node_.note(NoteKind::feature_level_raised, kNoNode, static_cast<uint64_t>(level));
  }
  std::string data;
  append_log_command({.kind = LogCommand::Kind::kTick, .feature_level = level}, data);
  node_.inputs.emplace_back(Propose{kTickContext, Bytes(data)});
}

void Ticks::handle_raft_output(const Output& output) {
  for (const Output::Accepted& accepted : output.accepted) {
    if (accepted.context != kTickContext) continue;
    newest_ = accepted.index;
    if (timed_since_ != kNever) continue;
    timed_ = newest_;
    timed_since_ = node_.now;
  }
  // Other members have another pace.
  const bool members_change = node_.raft->members_index() > node_.raft->commit_index();
  if (!node_.raft->is_leader() || members_change) {
    timed_since_ = kNever;
    round_times_ = {};
  } else if (timed_since_ != kNever && is_replicated(timed_)) {
    round_times_ = {round_times_[1], node_.now - std::exchange(timed_since_, kNever)};
  }
}

// The commit of a sole voter says nothing about the time that its learners need.
bool Ticks::is_replicated(LogIndex index) const {
  const Raft& raft = *node_.raft;
  if (raft.commit_index() < index) return false;
  if (raft.members().voter_count() > 1 || raft.members().list().size() == 1) return true;
  return std::ranges::any_of(raft.followers(), [&](const Raft::Follower& follower) {
    return follower.match_index >= index;
  });
}

Time Ticks::deadline() const {
  const Raft& raft = *node_.raft;
  if (!raft.takes_proposals()) return kNever;
  const FeatureLevel level = node_.state.feature_level();
  const bool raises = level < node_.config.raft.feature_level && level < raft.common_level();
  const LogTime due = level < FeatureLevel::k2 ? kEndOfLogTime : next_lifetime_tick();
  if (!raises && due == kEndOfLogTime) return kNever;
  // Until it has applied an entry of its own term, a leader's state may be outdated.
  const LogIndex applied = node_.state.applied_index();
  const bool is_settled = raft.log().term_at(applied) == raft.term() &&
                          applied >= std::min(newest_, raft.log().last_index());
  if (!is_settled || node_.storage.is_full() || raft.is_quorum_disk_full()) return kNever;
  return raises ? node_.now : raft.time_at(due);
}

// Returns the log time at which lifetimes need the next entry, or kEndOfLogTime.
LogTime Ticks::next_lifetime_tick() const {
  const LogTime expiry = node_.state.machine().next_expiry();
  const LogTime horizon = std::min(expiry, node_.state.last_key_expiry());
  if (horizon == kEndOfLogTime && !node_.waits_for_expiry) return kEndOfLogTime;
  const RaftConfig& config = node_.config.raft;
  const LogTime last = node_.raft->log().last_log_time();
  const uint64_t left = std::max(horizon, last) - last;
  const Duration timeout = node_.config.request_timeout;
  // A tick that takes longer than that still counts, unless all followers seem to be down.
  const auto answers = [&](const Raft::Follower& follower) {
    return node_.now - follower.contact_at < timeout;
  };
  const bool is_under_way =
      timed_since_ != kNever &&
      (node_.now - timed_since_ < timeout || std::ranges::any_of(node_.raft->followers(), answers));
  const Duration rest =
      is_under_way ? timeout : std::min(kRoundsPerPause * std::ranges::min(round_times_), timeout);
  const uint64_t pause =
      std::max(std::clamp(left / kTicksPerLifetime, nanoseconds(config.heartbeat_interval),
                          nanoseconds(config.election_timeout_min)),
               nanoseconds(rest));
  return std::min(saturating_add(last, pause),
                  std::max(expiry, saturating_add(last, nanoseconds(kPauseMin))));
}

}  // namespace tally
