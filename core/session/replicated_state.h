// ReplicatedState is everything on a node that log entries change: the state machine, the log time,
// the members of the group, and the sessions and keys with which repeated commands are recognised.
//
// It is deterministic: apply() uses only the log entry and the current state. It reads no clock, no
// random numbers and no options of this node. So if an option affects a result, its value must be
// part of the command in the log. The state machine, the sessions and the keys are always saved,
// hashed and restored together.
#pragma once

#include <cstdint>
#include <memory>
#include <span>
#include <string>
#include <vector>

#include "core/raft/members.h"
#include "core/session/answer.h"
#include "core/session/keys.h"
#include "core/session/sessions.h"
#include "core/state_machine.h"
#include "core/types.h"
#include "core/wire/entry.h"

namespace tally {

class ReplicatedState {
 public:
  // REQUIRES: `machine` is in its initial state.
  explicit ReplicatedState(std::unique_ptr<StateMachine> machine) : machine_(std::move(machine)) {}

  // Applies the next log entry, and returns one answer for each command in it. The answers are
  // valid until the next call. After `command_count_max` commands, it pauses and returns nothing:
  // the next call, with the same entry, goes on from there.
  // REQUIRES: entry.index == applied_index() + 1.
  // REQUIRES: the entry can be decoded. Otherwise, a CHECK stops the node.
  std::span<const Answer> apply(const Entry& entry, size_t command_count_max = SIZE_MAX);
  // Returns true while apply() pauses. The state then belongs to no index, so nobody may query,
  // hash or save it.
  bool is_within_entry() const { return paused_.byte_count > 0; }
  // Checks in advance whether apply() can apply `entry`. Returns an empty string, or a message that
  // says what is wrong with the entry. The result does not depend on the current state.
  std::string entry_error(const Entry& entry) const;

  // The index of the last entry that was applied. 0: no entry was applied yet.
  LogIndex applied_index() const { return applied_index_; }
  // Returns the log time: the timestamp of the last applied entry. The leader sets these
  // timestamps, and they never decrease.
  LogTime log_time() const { return log_time_; }
  // The last entry in the snapshot from which this state was loaded, or 0 if there was none.
  LogIndex loaded_index() const { return loaded_index_; }
  const StateMachine& machine() const { return *machine_; }
  StateMachine& machine() { return *machine_; }
  FeatureLevel feature_level() const { return feature_level_; }
  // Returns the members of the group after the last entry that was applied. The result is empty if
  // no entry has changed the members yet.
  const Members& members() const { return members_; }
  // For a state with which another group is founded, which has members of its own.
  void forget_members() { members_ = {}; }
  size_t session_count() const { return sessions_.size(); }
  std::vector<uint64_t> session_numbers() const { return sessions_.numbers(); }
  size_t key_count() const { return keys_.size(); }
  uint64_t largest_key_share() const { return keys_.largest_share(); }
  // Returns true if the idempotency key of `request` is already stored, or if there is room to
  // store it.
  bool has_room_for_key(const LogCommand& request) const { return keys_.has_room_for(request); }
  // Returns the log time at which the last key expires, or kEndOfLogTime if all have expired.
  LogTime last_key_expiry() const {
    return keys_.size() > 0 && keys_.last_expiry() >= log_time_ ? keys_.last_expiry()
                                                                : kEndOfLogTime;
  }
  // The size of all replies that sessions and keys store.
  uint64_t stored_reply_bytes() const { return sessions_.reply_bytes() + keys_.reply_bytes(); }
  // Returns false if `request` could store a new reply, and must wait because the stored ones are
  // near `bytes_max` (see NodeLimits::stored_reply_bytes_max).
  bool has_room_for_reply(const LogCommand& request, uint64_t bytes_max) const;
  // Returns true if the session that was opened by the log entry `index` is still open.
  bool has_session(LogIndex index) const { return sessions_.contains(index.value()); }

  // A hash of the whole state. Equal states have equal hashes on every node and in every build.
  uint64_t state_hash() const;
  // A hash of all answers that apply() has ever given. Nodes that have applied the same entries
  // have the same history hash, unless one of them has a bug.
  uint64_t history_hash() const { return history_hash_; }

  // Fails a CHECK if sessions or keys are inconsistent, unless messages were forged. Visits all.
  void check_invariants() const;

 private:
  friend class SnapshotEncoder;
  friend class SnapshotLoader;

  void advance_time(const Entry& entry);
  void execute(const LogCommand& command, LogIndex index, Answer& answer);
  // A hash of everything that a snapshot contains.
  uint64_t snapshot_hash() const;

  std::unique_ptr<StateMachine> machine_;
  Members members_;
  Sessions sessions_;
  Keys keys_;
  LogIndex applied_index_;
  LogIndex loaded_index_;
  LogTime log_time_;
  FeatureLevel feature_level_ = FeatureLevel::k1;
  uint64_t history_hash_ = 0;
  // The buffer for the answers that apply() returns. To reuse its memory, it never shrinks, so its
  // end may contain stale answers from earlier calls.
  std::vector<Answer> answers_;
  // How far apply() has come in the entry after `applied_index_`.
  struct Position {
    size_t byte_count = 0;
    size_t answer_count = 0;
  };
  Position paused_;
};

// An entry that `state` has just applied.
struct AppliedEntry {
  const Entry& entry;
  std::span<const Answer> answers;
  ReplicatedState& state;
  bool is_in_snapshot = false;  // a SnapshotEncoder may be reading `state`
};

// Sees each entry that a node applies, before anybody gets an answer.
class ApplyObserver {
 public:
  virtual ~ApplyObserver() = default;
  virtual void on_applied(const AppliedEntry& applied) = 0;
};

}  // namespace tally
