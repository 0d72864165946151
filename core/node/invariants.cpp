// What is true of a node between any two wake-ups. The simulator checks this after each.

#include "core/check.h"
#include "core/node/node.h"

namespace tally {

void Snapshots::check_invariants() const {
  const LogIndex applied = node_.state.applied_index();
  const std::optional<SnapshotId>& stored = node_.storage.snapshot();
  // Raft offers only a snapshot that is durable. The state may lag behind it: a follower
  // can commit the entries of an arriving snapshot itself, and postpones applying them.
  if (const std::optional<SnapshotId>& offered = node_.raft->snapshot()) {
    CHECK(stored && offered->last.index <= stored->last.index);
    CHECK(offered->piece_count > 0);
  }
  CHECK(last_attempt_index_ <= applied);
  CHECK(!encoder_ || (!export_ && !incoming_));
  CHECK(!write_result_ || phase_ == Phase::kWriting || phase_ == Phase::kFinishing);
  switch (phase_) {
    case Phase::kNone: CHECK(!encoder_ && !incoming_); break;
    case Phase::kCollecting: CHECK(encoder_ || incoming_); break;
    case Phase::kWriting: break;
    case Phase::kFinishing: CHECK(!encoder_); break;
    case Phase::kInstalling: CHECK(incoming_ && stored == incoming_->id); break;
  }
  if (!incoming_) return;
  CHECK(incoming_->term <= node_.raft->term());
  const bool has_all_pieces = phase_ == Phase::kFinishing || phase_ == Phase::kInstalling;
  CHECK(incoming_->next_piece <= incoming_->id.piece_count);
  CHECK((incoming_->next_piece == incoming_->id.piece_count) == has_all_pieces);
  CHECK(!has_all_pieces || incoming_->loader.is_complete());
}

void Node::check_invariants() const {
  raft().check_invariants();
  snapshots_.check_invariants();
  const Log& log = raft().log();
  const LogIndex applied = state().applied_index();
  // The state can always be brought up to date from the log.
  CHECK(log.base_index() <= applied && applied <= raft().commit_index());
  CHECK(!state().is_within_entry() || parts_.has_backlog);
  // Messages wait only for writes that are not durable yet.
  CHECK(durable_persist_number() <= output_.persist_number);
  CHECK(reported_leader_ == raft().leader());
}

}  // namespace tally
