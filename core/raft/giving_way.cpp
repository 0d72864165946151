// How a leader is replaced whose heartbeats arrive, but which cannot serve: rules 4 to 7 in raft.h.
// Heartbeats keep the others from electing anybody (thesis §4.2.3), so without these rules, one
// node with a bad link could stop a healthy majority for ever.
//
// A leader cannot know whether the others would do better. So it stays in office, and only its
// followers stop counting its heartbeats. If they are no quorum without it, nothing changes.
#include <algorithm>

#include "core/raft/raft.h"

namespace tally {
namespace {

// A leader is stalled after this many of its timeouts without a commit, and a follower is starved
// if no entries have reached it for as long. The followers then wait for an election timeout, so
// TCP has time to repeat a segment that was lost several times.
constexpr int kStalledTimeouts = 2;
// By how many timeouts a leader's disk may lag behind the commits. Followers can commit without
// that disk, so without a limit, its backlog could grow forever.
constexpr int kOutrunTimeouts = 5;
// For this many election timeouts, a node that has given way lets the others lead.
constexpr int kStandBackTimeouts = 60;
// A follower doubts its leader after this many tests without any answer, a timeout apart. Slow
// disks cannot explain that, because the answer to a test needs no disk.
constexpr uint64_t kUnansweredTests = 2;
// A test is as large as what was forwarded at once within this many timeouts. A smaller one might
// pass where requests do not, and a larger one might jam a link that loses only large packets.
constexpr int kTestSizeTimeouts = 10;
// This is too large even for a jumbo frame.
constexpr uint64_t kTestBytesMax = 10'000;

}  // namespace

// ---- The leader

bool Raft::can_others_lead() const {
  return !members().list().empty() &&
         members().quorum_value<bool>([&](NodeId voter) { return voter != config_.id; });
}

bool Raft::is_commit_overdue() const {
  return is_leader() && now_ - leadership_->commit_awaited_since >= answers_.limit();
}

void Raft::check_service() {
  Leadership& own = *leadership_;
  if (own.outrun_index <= durable_index_) {
    own.outrun_index = commit_index_;
    own.outrun_at = now_;
  }
  if (now_ >= disk_deadline()) {
    if (can_others_lead()) return give_way(NoteKind::stepped_down_slow_disk);
    own.outrun_at = now_;  // the members have changed since
  }
  if (commit_index_ == log_.last_index()) own.commit_awaited_since = now_;
  const Duration waited = now_ - own.commit_awaited_since;
  own.is_stalled = waited >= kStalledTimeouts * answers_.limit();
  if (!own.is_stalled) return;
  own.is_stalled = members().quorum_value<bool>(
      [&](NodeId voter) { return voter != config_.id && releases(*own.find(voter)); });
  // Followers of release 0.8.0 ignore that. So during an update, the leader must guess.
  const auto is_old = [&](const Progress& each) {
    const FeatureLevel knows_release = std::min(FeatureLevel::k4, config_.feature_level);
    return each.feature_level.value_or(knows_release) < knows_release && !is_silent(each);
  };
  const auto is_awaited = [&](const Progress& each) {
    return members().is_voter(each.id) && !releases(each);
  };
  if (own.is_stalled && waited >= (kStalledTimeouts + 1) * round_timeout() &&
      std::ranges::any_of(own.followers, is_old) &&
      std::ranges::none_of(own.followers, is_awaited)) {
    give_way(NoteKind::stepped_down_no_commit);
  }
}

// Returns true if this leader is stalled, and does not wait for this follower. One that is busy
// with entries or a snapshot would hold up any other leader, too. So would a full one, unless it
// takes not even this leader's first entry, without which there are no reads.
bool Raft::releases(const Progress& progress) const {
  if (!leadership_->is_stalled) return false;
  const LogIndex first = leadership_->term_start_index;
  if (progress.full && commit_index_ >= first) return false;
  return progress.match_index >= std::max(commit_index_ + 1, first) || is_starved(progress);
}

// Returns true if the follower lacks entries, and shows no sign of getting them.
bool Raft::is_starved(const Progress& progress) const {
  // Only the answer to a piece of a snapshot shows its arrival, and that waits for the disk.
  const Duration timeout =
      progress.state == Progress::State::kSnapshot ? round_timeout() : answers_.limit();
  return progress.match_index < log_.last_index() &&
         now_ - progress.fed_at >= kStalledTimeouts * timeout;
}

// Returns when a leader gives up on its disk, which hangs or is much slower than the others. It
// never does unless they have shown that they can commit without it.
Time Raft::disk_deadline() const {
  if (leadership_->outrun_index <= durable_index_) return kNever;
  const Time outrun_at = leadership_->outrun_at;
  return std::min(std::max(disk_busy_since_, outrun_at) + disk_patience_.limit(),
                  outrun_at + kOutrunTimeouts * disk_patience_.limit());
}

// Steps down because of a fault of this node, or of its links.
void Raft::give_way(NoteKind why) {
  note(why, kNoNode, term().value());
  stand_back();
  become_follower(term(), kNoNode);
}

// Returns true if this leader, which has learned of a newer term, was replaced against its will.
bool Raft::is_voted_out() const {
  return transfer_to() == kNoNode &&
         (leadership_->is_stalled ||
          leadership_->challenged_at >= now_ - kStalledTimeouts * round_timeout());
}

void Raft::stand_back() {
  stands_back_until_ = now_ + kStandBackTimeouts * config_.election_timeout_min;
  // A large request can jam a link, so only a preferred node sends one to get back into office.
  must_prove_links_ = priority_ > RaftConfig().priority;
}

// ---- The followers

bool Raft::doubts_leader() const { return leader_ != kNoNode && test_count_ > kUnansweredTests; }

bool Raft::would_replace_leader() const {
  return doubts_leader() || (is_released_ && leader_ != kNoNode);
}

void Raft::on_forwarded(uint64_t bytes) {
  forwarded_.raise(bytes, now_, kTestSizeTimeouts * config_.election_timeout_min);
  await_answer();
}

// Makes this follower test its leader soon, unless an answer arrives.
void Raft::await_answer() {
  if (test_due_at_ != kNever || leader_ == kNoNode || is_leader()) return;
  test_due_at_ = now_ + config_.election_timeout_min;
}

void Raft::trust_leader() {
  test_due_at_ = kNever;
  test_count_ = 0;
  if (proves_links()) must_prove_links_ = false;
  if (role_ == Role::kFollower && !is_released_) pre_votes_.clear();
}

void Raft::test_leader() {
  if (proves_links()) await_answer();
  if (leader_ == kNoNode || now_ < test_due_at_) return;
  out_->must_test_leader = true;
  const uint64_t bytes = std::max(forwarded_.at(now_), forwarded_by_others_.at(now_));
  out_->test_bytes = proves_links() ? kTestBytesMax : std::min(bytes, kTestBytesMax);
  ++test_count_;
  test_due_at_ = kNever;
  await_answer();
}

// Another node wants to replace a leader that this node thinks alive. A follower without clients
// would never notice what that node has noticed, so it tests the leader too.
void Raft::on_challenge(const VoteRequest& request) {
  forwarded_by_others_.raise(request.forwarded_bytes, now_,
                             kTestSizeTimeouts * config_.election_timeout_min);
  if (is_leader()) {
    leadership_->challenged_at = now_;
  } else if (test_count_ == 0) {
    test_due_at_ = now_;
  }
}

}  // namespace tally
