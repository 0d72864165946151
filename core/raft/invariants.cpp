// What is true of a Raft node between any two steps. The simulator checks this after each step.

#include "core/check.h"
#include "core/raft/raft.h"

namespace tally {
namespace {

void check_progress(const Leadership::Progress& progress, const Leadership& leadership,
                    LogIndex last_index) {
  CHECK(progress.match_index <= last_index);
  CHECK(progress.next_index > progress.match_index);
  CHECK(progress.next_index <= last_index + 1);
  CHECK(progress.round_acknowledged <= leadership.read_round);
  CHECK(progress.repair_round <= leadership.read_round);
  CHECK(progress.repair_index <= last_index);
  if (progress.inflight.empty()) return;
  CHECK(progress.inflight.front() <= progress.inflight.back());
  CHECK(progress.inflight.back() <= last_index);
}

void check_leadership(const Leadership& leadership, const Log& log, Term term, NodeId self) {
  // §3.6.2: a leader begins its term with an entry of its own.
  CHECK(log.last_term() == term);
  CHECK(leadership.term_start_index <= log.last_index());
  if (leadership.term_start_index > log.base_index()) {
    CHECK(log.term_at(leadership.term_start_index) == term);
    CHECK(log.term_at(leadership.term_start_index - 1) < term);
  }
  CHECK(leadership.transfer_to != self);
  CHECK(!leadership.read_round_unsent);
  for (const Leadership::Progress& progress : leadership.followers) {
    CHECK(progress.id != self && leadership.find(progress.id) == &progress);
    check_progress(progress, leadership, log.last_index());
  }
  if (leadership.pending_reads.empty()) return;
  const Leadership::PendingRead& oldest = leadership.pending_reads.front();
  const Leadership::PendingRead& newest = leadership.pending_reads.back();
  CHECK(oldest.round <= newest.round && newest.round <= leadership.read_round);
  CHECK(oldest.index >= leadership.term_start_index && newest.index <= log.last_index());
}

}  // namespace

void Raft::check_invariants() const {
  // Only committed entries are compacted, and only behind a snapshot.
  CHECK(log_.base_index() <= commit_index_ && commit_index_ <= log_.last_index());
  const LogIndex covered = snapshot_ ? snapshot_->last.index : LogIndex(0);
  CHECK(log_.base_index() <= covered && covered <= commit_index_);
  CHECK(!snapshot_ || log_.contains(snapshot_->last));
  CHECK(log_.base().term <= log_.last_term());
  // Only damage can leave a node with a term from before its own entries.
  CHECK(log_.last_term() <= hard_state_.term || is_repairing());

  // The disk lags behind the memory, and all that it lacks has been requested.
  CHECK(durable_index_ <= log_.last_index());
  CHECK(durable_hard_state_.term <= hard_state_.term);
  CHECK(next_persist_.empty() != postponed_repair_.has_value());
  if (postponed_repair_) {
    CHECK(is_repairing() && persist_number_ == 0 && leader_ == kNoNode);
  } else if (pending_writes_.empty()) {
    CHECK(durable_index_ == log_.last_index() && durable_hard_state_ == hard_state_);
  } else {
    CHECK(pending_writes_.back().number == persist_number_);
    CHECK(pending_writes_.back().hard_state == hard_state_);
    CHECK(pending_writes_.back().last_index == log_.last_index());
  }

  CHECK(!members_history_.empty());
  CHECK(members_history_.front().index <= commit_index_);
  CHECK(members_history_.size() == 1 || members_history_[1].index > commit_index_);
  CHECK(members_history_.back().index <= log_.last_index());
  CHECK(verified_index_ <= log_.last_index());

  CHECK(leadership_.has_value() == (role_ == Role::kLeader));
  CHECK((leader_ == config_.id) == (role_ == Role::kLeader));
  CHECK(role_ == Role::kFollower || !is_repairing());
  CHECK(role_ == Role::kCandidate || asks_for_pre_votes() == (role_ == Role::kPreCandidate) ||
        (role_ == Role::kFollower && leader_ != kNoNode));
  if (role_ == Role::kCandidate || role_ == Role::kLeader)
    CHECK(hard_state_.voted_for == config_.id);
  if (!leadership_) return;
  // A candidate counts its own vote only when that is durable.
  CHECK(durable_hard_state_ == hard_state_);
  CHECK(leadership_->commit_awaited_since <= now_);
  CHECK(commit_index_ < log_.last_index() || !is_commit_overdue());
  CHECK(!is_released_ && test_count_ == 0);
  check_leadership(*leadership_, log_, hard_state_.term, config_.id);
}

}  // namespace tally
