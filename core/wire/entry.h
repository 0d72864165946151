// Log entries and the hard state (term and vote): the data that Raft replicates and makes durable.
#pragma once

#include <cstdint>
#include <string_view>

#include "core/bytes.h"
#include "core/types.h"

namespace tally {

// The type of the data in an entry. The numbers are stored on disk and sent to other nodes. So a
// number must never get another meaning.
enum class EntryType : uint8_t {
  // An entry without data. Every new leader appends one at the beginning of its term (thesis §6.4).
  kNoop = 1,
  // The entry contains commands of clients, which the state machine will execute. Raft does not
  // need to understand them. core/session/log_command.h describes how they are stored.
  kCommand = 2,
  // The members of the group from now on (core/raft/members.h).
  kMembers = 3,
};

// One entry of the replicated log.
struct Entry {
  LogIndex index;
  Term term;
  // The time at which the leader appended the entry. This is not wall-clock time: each new leader
  // counts on from the time in its last entry. So the time never decreases from entry to entry.
  LogTime log_time;
  EntryType type = EntryType::kNoop;
  Bytes data;

  friend bool operator==(const Entry&, const Entry&) = default;
};

// Identifies a log entry without holding its data, for example the last entry that a snapshot
// covers. The index and the term are enough for this, because two entries with the same index and
// term are always equal (thesis §3.5).
struct EntryMark {
  LogIndex index;
  Term term;
  LogTime log_time;

  friend bool operator==(const EntryMark&, const EntryMark&) = default;
};

// Identifies a snapshot. Two snapshots with equal ids contain the same bytes and are split into
// pieces in the same way, even if they come from different nodes.
struct SnapshotId {
  // The last log entry that the snapshot covers.
  EntryMark last;
  // The number of pieces that the snapshot consists of.
  uint64_t piece_count = 0;
  // The hash of the snapshot's content. It is computed piece by piece with snapshot_hash().
  uint64_t hash = 0;

  friend bool operator==(const SnapshotId&, const SnapshotId&) = default;
};

// Computes the hash of a snapshot piece by piece. Returns the hash of all pieces up to and
// including `piece`. `previous_hash` is the hash of all pieces before it, or 0 if `piece` is the
// first.
uint64_t snapshot_hash(uint64_t previous_hash, std::string_view piece);

// A special value for HardState::voted_for. It means that the node no longer knows for whom it has
// voted, because its disk was damaged.
inline constexpr NodeId kForgottenVote{UINT64_MAX};

// The term and the vote of a node. A change must be durable before the node sends any message that
// reveals it (thesis §3.8).
struct HardState {
  // The newest term that this node has seen. It never decreases.
  Term term;
  // The candidate that got this node's vote in `term`. kNoNode: this node has not voted in `term`.
  // kForgottenVote: this node may have voted in `term`, but no longer knows for which candidate. So
  // it cannot vote in this term any more.
  NodeId voted_for;

  friend bool operator==(const HardState&, const HardState&) = default;
};

}  // namespace tally
