// SnapshotEncoder turns the replicated state of a node into a snapshot, and SnapshotLoader turns a
// snapshot back into a state. core/wire/README.md describes the bytes.
//
// A snapshot is a list of items, such as sessions, and is transferred in pieces. All nodes create
// exactly the same pieces, given the same state and piece size. So if the leader changes during a
// transfer, a follower can get the remaining pieces from the new leader.
#pragma once

#include <cstddef>
#include <cstdint>
#include <memory>
#include <string>
#include <string_view>

#include "core/session/replicated_state.h"

namespace tally {

// Turns a ReplicatedState into a snapshot, piece by piece. The snapshot shows the state as it was
// when this object was created, even if more log entries are applied in the meantime.
class SnapshotEncoder {
 public:
  // Begins a snapshot of `state`. Do not destroy `state` or assign to it while this encoder exists.
  // The snapshot is produced in pieces of at least `piece_bytes` bytes. Only the last piece may be
  // smaller.
  // REQUIRES: `state` has no other SnapshotEncoder.
  SnapshotEncoder(ReplicatedState& state, size_t piece_bytes);

  // Continues to build the snapshot, but pauses after about `work_bytes` bytes so that the node can
  // do other work. Returns true if the next piece is ready for take_piece(), and false if it needs
  // more work.
  // REQUIRES: work_bytes > 0, and you have not taken the whole snapshot yet.
  bool encode_some(size_t work_bytes);
  // Sets `piece` to the next piece. Returns true if this was the last piece.
  // REQUIRES: take_piece() has not returned true yet.
  bool take_piece(std::string& piece);

 private:
  // The parts of a snapshot, in the order in which they are read. stage_ is the part that is being
  // read now, or kDone once everything has been read.
  enum class Stage : uint8_t { kStart, kSessions, kKeys, kMachine, kEnd, kDone };

  size_t add_next_item();

  const size_t piece_bytes_;
  Stage stage_ = Stage::kStart;
  std::string first_item_;  // the content of the first item
  uint64_t hash_ = 0;       // the hash of the state, which is the content of the last item
  std::unique_ptr<SnapshotSource> sessions_;
  std::unique_ptr<SnapshotSource> keys_;
  std::unique_ptr<SnapshotSource> machine_;
  std::string item_;  // the item that was read last; kept to reuse its memory
  // The output buffer for the snapshot. Its first taken_bytes_ bytes have already been handed to
  // the caller.
  std::string bytes_;
  size_t taken_bytes_ = 0;
};

// Rebuilds a ReplicatedState from the pieces of a snapshot. It validates the pieces, because they
// may be damaged or forged.
class SnapshotLoader {
 public:
  // The snapshot is loaded into a new state machine of the same kind as `machine`. `machine` itself
  // is not changed.
  explicit SnapshotLoader(const StateMachine& machine) : state_(machine.make_new()) {}

  // Adds the next piece. Returns an empty string, or what is wrong with the piece. After an error
  // this object must not be used any more.
  std::string add(std::string_view piece);
  // Returns true if the whole snapshot has been loaded, and its hash is correct.
  bool is_complete() const { return is_complete_; }
  // The last log entry that the state in the snapshot includes.
  LogIndex applied_index() const { return state_.applied_index(); }
  // The members of the group according to the snapshot (see ReplicatedState::members()).
  const Members& members() const { return state_.members(); }
  // Returns the loaded state machine if it has got all its items, even if its hash is wrong.
  // Otherwise returns null.
  StateMachine* whole_machine();
  // REQUIRES: is_complete().
  ReplicatedState take_state();

 private:
  std::string add_item(std::string_view item);

  ReplicatedState state_;
  // The bytes left over at the end of the last snapshot piece. They are the beginning of an item,
  // such as a session, that continues in the next piece.
  std::string unread_;
  // What kind of item was read last from the snapshot, such as a session or an idempotency key.
  // Used to check that the kinds come in the right order.
  uint64_t last_kind_ = 0;
  bool is_complete_ = false;
};

}  // namespace tally
