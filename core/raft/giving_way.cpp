// How a leader is replaced whose heartbeats arrive, but which cannot serve. Heartbeats keep the
// others from electing anybody (thesis §4.2.3), so without these rules, one node with a bad link
// could stop a healthy majority for ever.
//
// - A leader whose entries do not arrive gives way by itself.
// - A leader that never gets its followers' requests cannot know that, so they vote it out.
//
// Neither rule applies to overload or to slow disks everywhere, which no other leader could help.
#include <algorithm>
#include <vector>

#include "core/raft/raft.h"

namespace tally {
namespace {

// A follower is starved if no entries have reached it for this many of the leader's timeouts.
constexpr int kStarvedTimeouts = 2;
// A leader gives way after this many of its timeouts without a commit. TCP needs about a second to
// repeat a segment that was lost several times.
constexpr int kStalledTimeouts = 3;
// For this many election timeouts, a node that has given way lets the others lead.
constexpr int kStandBackTimeouts = 60;

}  // namespace

// Steps down because of a fault of this node, or of its links. Its log is the longest, so it would
// otherwise be the likeliest to win again.
void Raft::give_way(NoteKind why) {
  note(why, kNoNode, term().value());
  stands_back_until_ = now_ + kStandBackTimeouts * config_.election_timeout_min;
  become_follower(term(), kNoNode);
}

bool Raft::is_commit_overdue() const {
  return is_leader() && now_ - leadership_->commit_awaited_since >= leadership_->answers.limit();
}

// Returns true if the follower lacks entries, and shows no sign of getting them.
bool Raft::is_starved(const Progress& progress) const {
  // Only the answer to a piece of a snapshot shows its arrival, and that waits for the disk.
  const Duration timeout =
      progress.state == Progress::State::kSnapshot ? round_timeout() : leadership_->answers.limit();
  return progress.match_index < log_.last_index() &&
         now_ - progress.fed_at >= kStarvedTimeouts * timeout;
}

// Returns true if this leader has long committed nothing, and the others might do better. They
// would not if they need a follower that is full, damaged, or busy with entries that it has got.
bool Raft::holds_up_others() const {
  const Duration waited = now_ - leadership_->commit_awaited_since;
  if (waited < kStalledTimeouts * leadership_->answers.limit()) return false;
  const LogIndex awaited = std::max(commit_index_ + 1, leadership_->term_start_index);
  bool waits_for_disks = durable_index_ < awaited;
  std::vector<NodeId> maybe_fit;
  for (const Progress& progress : leadership_->followers) {
    if (!members().is_voter(progress.id)) continue;
    // Of a silent follower, the leader knows nothing. It may work well with the others.
    const bool answers = now_ - progress.heard_at < leadership_->answers.limit();
    const bool is_busy = answers && progress.match_index < awaited && !is_starved(progress);
    const bool is_unfit = answers && (progress.full || progress.repair != 0);
    waits_for_disks |= is_busy;
    if (!is_busy && !is_unfit) maybe_fit.push_back(progress.id);
  }
  // If all disks are slow, one of them is always the last. The leader's own shows their speed.
  if (waits_for_disks && waited < kStalledTimeouts * round_timeout()) return false;
  return members().has_quorum(maybe_fit);
}

// Asks for pre-votes, but stays a follower. So if the fault is this node's own, nothing changes.
void Raft::on_doubt(const DoubtLeader& doubt) {
  // Under load, requests time out much more often than it is worth asking.
  if (doubts(doubt.leader) && doubt.until > now_ &&
      doubt.until < doubted_until_ + config_.heartbeat_interval) {
    return;
  }
  doubted_ = doubt.leader;
  doubted_until_ = doubt.until;
  if (!doubts(leader_) || is_repairing() || !may_campaign()) return;
  note(NoteKind::leader_doubted, leader_);
  if (pre_votes_.empty()) pre_votes_.push_back(config_.id);
  request_votes(/*pre_vote=*/true, /*transfer=*/false);
}

}  // namespace tally
