// How a leader is replaced whose heartbeats arrive, but which cannot serve. Heartbeats keep the
// others from electing anybody (thesis §4.2.3), so without these rules, one node with a bad link
// could stop a healthy majority for ever.
//
// - A leader whose entries do not arrive gives way by itself.
// - So does a new leader whose old entries the full disks of a quorum do not take.
// - A leader that never gets its followers' requests cannot know that, so they vote it out.
//
// No rule applies to overload or to slow disks everywhere, which no other leader could help.
#include <algorithm>
#include <vector>

#include "core/draw.h"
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
// If it has won again all the same, it waits this many more before it campaigns. On a slow link,
// the heartbeats of its short term may still arrive, and keep a follower from voting for another
// node.
constexpr int kSecondChanceTimeouts = 6;
// A follower doubts its leader after this many tests without any answer, about a timeout apart.
// Slow disks cannot explain that, because the answer to a test needs no disk.
constexpr uint64_t kUnansweredTests = 3;

}  // namespace

// Steps down because of a fault of this node, or of its links.
void Raft::give_way(NoteKind why) {
  note(why, kNoNode, term().value());
  // Full followers let others go first too.
  const bool would_win_again = now_ < stands_back_until_ || is_blocked_by_full_disks();
  stalled_at_ = commit_index_;
  stand_back();
  become_follower(term(), kNoNode);
  if (would_win_again) election_deadline_ += kSecondChanceTimeouts * config_.election_timeout_min;
}

// A former leader has the longest log, so it would otherwise be the likeliest to win again.
void Raft::stand_back() {
  stands_back_until_ = now_ + kStandBackTimeouts * config_.election_timeout_min;
}

// The others have won a pre-vote. If they split their votes, they get the next election too, which
// on slow links takes many timeouts.
void Raft::leave_time_for_rivals() {
  if (now_ >= stands_back_until_) return;
  const Time planned = election_deadline_;
  reset_election_deadline(2 * election_patience());
  election_deadline_ = std::max(election_deadline_, planned);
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

// Unlike a follower with a hanging disk, such a follower catches up in the end.
// REQUIRES: !is_starved(progress)
bool Raft::gains_ground(const Progress& progress) const {
  return progress.state == Progress::State::kSnapshot ||
         (progress.match_index > LogIndex(0) &&
          now_ - progress.match_advanced_at < kStalledTimeouts * round_timeout());
}

// Returns true if a quorum of full followers lack entries that come before this leader's no-op.
// They take no such entry, so this leader can answer no read. But they can elect one of themselves.
bool Raft::is_blocked_by_full_disks() const {
  std::vector<NodeId> lacking;
  for (const Progress& progress : leadership_->followers) {
    if (progress.full && !is_silent(progress) && progress.repair == 0 &&
        progress.next_index < leadership_->term_start_index) {
      lacking.push_back(progress.id);
    }
  }
  return members().has_quorum(lacking);
}

// Returns true if this leader has long committed nothing, and the others might do better. They
// would not if they need a follower that is full, damaged, or busy with entries that it has got.
bool Raft::holds_up_others() const {
  const Duration waited = now_ - leadership_->commit_awaited_since;
  if (waited < kStalledTimeouts * leadership_->answers.limit()) return false;
  if (is_blocked_by_full_disks()) return true;
  const LogIndex awaited = std::max(commit_index_ + 1, leadership_->term_start_index);
  bool waits_for_disks = durable_index_ < awaited;
  std::vector<NodeId> maybe_fit;
  for (const Progress& progress : leadership_->followers) {
    if (!members().is_voter(progress.id)) continue;
    // Of a silent follower, the leader knows nothing. It may work well with the others.
    const bool answers = now_ - progress.heard_at < leadership_->answers.limit();
    const bool is_busy = answers && progress.match_index < awaited && !is_starved(progress);
    const bool is_unfit = answers && (progress.full || progress.repair != 0);
    // A new leader may begin with a snapshot again. The others have had their chance, so the silent
    // ones are probably down, and only this follower can complete a quorum.
    if (is_busy && is_still_stalled() && gains_ground(progress)) return false;
    waits_for_disks |= is_busy;
    if (!is_busy && !is_unfit) maybe_fit.push_back(progress.id);
  }
  // If all disks are slow, one of them is always the last. The leader's own shows their speed.
  if (waits_for_disks && waited < kStalledTimeouts * round_timeout()) return false;
  return members().has_quorum(maybe_fit);
}

bool Raft::doubts_leader() const { return leader_ != kNoNode && test_count_ > kUnansweredTests; }

// Makes this follower test its leader soon, unless an answer arrives.
void Raft::await_answer() {
  if (test_due_at_ != kNever || leader_ == kNoNode || is_leader()) return;
  // Followers that come to their doubts at different times do not split their votes.
  const Duration wait = std::max(config_.election_timeout_min, election_patience());
  const uint64_t bits = draw(~config_.seed, config_.id.value(), term().value(), test_count_);
  const uint64_t jitter_ns = scale(bits, static_cast<uint64_t>(wait.count() / 8));
  test_due_at_ = now_ + wait + Duration(static_cast<int64_t>(jitter_ns));
}

void Raft::trust_leader() {
  test_due_at_ = kNever;
  test_count_ = 0;
  if (role_ == Role::kFollower) pre_votes_.clear();
}

// A follower that doubts its leader asks for pre-votes, but stays a follower. So if the fault is
// its own, nothing changes.
void Raft::test_leader() {
  // A node that has given way finds out whether its links are to blame.
  if (now_ < stands_back_until_) await_answer();
  if (leader_ == kNoNode || now_ < test_due_at_) return;
  out_->must_test_leader = true;
  ++test_count_;
  test_due_at_ = kNever;
  await_answer();
  if (!doubts_leader() || is_repairing() || !may_campaign()) return;
  note(NoteKind::leader_doubted, leader_);
  pre_votes_.assign(1, config_.id);
  request_votes(/*pre_vote=*/true, /*transfer=*/false);
}

// `from` wants to replace a leader that this node thinks alive. A follower without clients would
// never notice what `from` has noticed, so it tests the leader too.
void Raft::on_challenge(NodeId from) {
  if (!is_leader()) {
    if (test_count_ == 0) test_due_at_ = now_;
    return;
  }
  const auto follower = std::ranges::find(leadership_->followers, from, &Progress::id);
  if (follower != leadership_->followers.end() &&
      now_ - follower->contact_at < leadership_->answers.limit()) {
    leadership_->challenged_at = now_;
  }
}

// Returns true if this leader, which has learned of a newer term, was replaced because of doubts.
bool Raft::is_voted_out() const {
  return transfer_to() == kNoNode &&
         leadership_->challenged_at >= now_ - kStalledTimeouts * round_timeout();
}

}  // namespace tally
