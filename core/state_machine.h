// StateMachine is the interface for the data that a group of nodes replicates. To replicate data of
// your own, implement this class, and give an instance to Node (core/node/node.h). The first
// implementation is Counters (core/counter/counters.h). If your data is small, start with
// SmallStateMachine (core/small_state_machine.h), which takes care of snapshots.
//
// Nodes, messages, clients and the storage treat commands, queries and replies as plain bytes. Only
// the state machine, and the programs that send commands and queries, know what these bytes mean.
// A command or a query can have up to 64 KiB, and a reply up to 128 KiB. Instead of a longer reply,
// the client gets an error. Keep the replies to commands short, because every node stores them in
// case a client retries.
//
// A state machine must be deterministic. All nodes apply the same commands in the same order, and
// must end up with the same state and the same replies. So apply() may only use the state, the
// command and the log time. It must not read clocks, random numbers, options of this node, or the
// order of elements in an unordered container.
//
// A state machine does not have to recognise repeated requests. ReplicatedState
// (core/session/replicated_state.h) applies every command exactly once.
#pragma once

#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <string_view>

#include "core/feature_level.h"
#include "core/types.h"

namespace tally {

enum class NoteKind : uint8_t;  // defined in core/note.h

// A log time that never comes.
inline constexpr LogTime kEndOfLogTime{UINT64_MAX};

// To take a snapshot, a node reads the state machine's data through this interface. The state
// machine splits its data into items as it likes, for example one per record. Equal states must
// give the same items in the same order on all nodes.
class SnapshotSource {
 public:
  virtual ~SnapshotSource() = default;
  // Sets `item` to the next part of the snapshot, such as one record. Returns false if there are no
  // more.
  //
  // Return quickly, because the node cannot apply commands during this call. If you need more time,
  // leave `item` empty and return true, and the node will call again.
  // REQUIRES: `item` is empty.
  virtual bool read(std::string& item) = 0;
};

class StateMachine {
 public:
  virtual ~StateMachine() = default;

  // Returns a plural noun that says what this state machine stores, such as "counters". Never
  // change it: a node refuses data directories and peers that have another name.
  virtual std::string name() const = 0;

  // Returns what is wrong with `command`, or an empty string if it is valid. The result must
  // depend only on `command`, because the state may change before the command is applied.
  //
  // Nodes also check the commands in their logs. So a new version of your program must accept every
  // command that an earlier version has accepted.
  virtual std::string command_error(std::string_view command) const = 0;

  // Returns the feature level that `command` needs. The leader refuses the command until its group
  // has reached this level.
  // REQUIRES: `command` is valid.
  virtual FeatureLevel level_of(std::string_view /*command*/) const { return FeatureLevel::k1; }
  // Returns the level of the older command that the sender uses if `command` is refused as too new.
  // If the group has that level, the leader refuses at once, and waits for no member that is down.
  virtual FeatureLevel fallback_level_of(std::string_view command) const {
    return level_of(command);
  }
  // Called when the group's level rises, and before a snapshot is loaded. Until then, it is k1.
  virtual void set_feature_level(FeatureLevel /*level*/) {}
  // Returns the part of `command` that a retry must repeat exactly.
  virtual std::string_view essence_of(std::string_view command) const { return command; }

  // Returns how many records the state contains, for example how many counters. Nodes use this
  // number to limit how much memory clients can fill (see NodeConfig::record_count_max). A state
  // machine that does not override this function has no such limit.
  virtual uint64_t record_count() const { return 0; }
  // Returns how many records `command` would add. At least `room` more records fit. If the command
  // clearly needs no more than that, a quick upper bound of at most `room` is good enough.
  // REQUIRES: `command` is valid (see command_error()).
  virtual uint64_t added_record_count(std::string_view command, uint64_t room) const {
    static_cast<void>(command), static_cast<void>(room);
    return 0;
  }

  // Applies a command, and appends the answer for the client to `reply`. To refuse the command,
  // leave the state unchanged, say why in `reply`, and return false.
  //
  // `time` is the timestamp of the log entry, and never goes back. `command` is always valid,
  // because the leader logs only commands that pass command_error().
  virtual bool apply(LogTime time, std::string_view command, std::string& reply) = 0;

  // Returns the note that says why apply() has refused a command with this reply, if there is one.
  virtual std::optional<NoteKind> refusal_note(std::string_view /*reply*/) const { return {}; }

  // Answers a query, and appends the answer to `reply`. The query comes directly from a client, so
  // it can be any bytes. If it is not valid, say why in `reply`, and return false.
  virtual bool read(std::string_view query, std::string& reply) const = 0;

  // Returns a hash of the state. Equal states must have equal hashes on all nodes. Nodes use the
  // hash to verify snapshots and to compare their states, so later versions of your program must
  // compute the same hash.
  virtual uint64_t hash() const = 0;

  // Returns an empty string if the state obeys your invariants, such as "free + held = added", and
  // otherwise says what is wrong. The simulator asks after every log entry. A server never does.
  virtual std::string invariant_error() const { return {}; }

  // ---- Lifetimes. Override both functions if some of your data expires.

  // Called before the commands of each log entry: log time has moved from `from` to `to`. Also
  // called with two equal times before a snapshot is loaded, which must change no data.
  virtual void pass_time(LogTime /*from*/, LogTime /*to*/) {}
  // Returns the earliest log time at which pass_time() has something to remove, or kEndOfLogTime.
  // The leader appends an entry at that time, even if no client writes.
  virtual LogTime next_expiry() const { return kEndOfLogTime; }

  // For Records: the group has lost its newest commands, and clients may remember the versions that
  // these gave out. `wall_time_us` is the time of the recovery, in microseconds since 1970.
  virtual void skip_versions(uint64_t /*wall_time_us*/) {}

  // ---- Snapshots

  // Returns an object that reads the state as it is now, even if further commands are applied while
  // it reads.
  // REQUIRES: the object from the previous call has been destroyed.
  virtual std::unique_ptr<SnapshotSource> begin_snapshot() = 0;

  // Returns a new state machine of the same kind in its initial state.
  virtual std::unique_ptr<StateMachine> make_new() const = 0;

  // To restore a snapshot, the node calls this function once for each item, in the original order.
  // Return an empty string on success. If the item is invalid, return an error message, and the
  // node will discard this state machine.
  // REQUIRES: this state machine has not applied any command.
  virtual std::string load(std::string_view item) = 0;
};

}  // namespace tally
