// StateMachine is the interface for the data that a group of nodes replicates. To replicate data of
// your own, implement this class, and give an instance to Node (core/node/node.h). The first
// implementation is Counters (core/counter/counters.h). If your data is small, start with
// SmallStateMachine (core/small_state_machine.h), which takes care of snapshots.
//
// Nodes, messages, clients and the storage treat commands, queries and replies as plain bytes. Only
// the state machine, and the programs that send commands and queries, know what these bytes mean.
// A command or a query can have up to 64 KiB, and a reply up to 128 KiB. Instead of a longer reply,
// the client gets an error.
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
#include <string>
#include <string_view>

#include "core/types.h"

namespace tally {

// Reads the state of a state machine as it was when StateMachine::begin_snapshot() was called. The
// state is read as a series of byte strings, called items. The state machine decides what an item
// contains, for example one record.
class SnapshotSource {
 public:
  virtual ~SnapshotSource() = default;
  // Sets `item` to the next item of the snapshot, such as one record. Returns false if there are no
  // more items.
  //
  // Each call should be quick, because the node cannot apply commands meanwhile. If an item needs
  // more time, return true and leave `item` empty. The node then calls read() again.
  // REQUIRES: `item` is empty.
  virtual bool read(std::string& item) = 0;
};

class StateMachine {
 public:
  virtual ~StateMachine() = default;

  // Returns an empty string if `command` is valid, and otherwise a message that says what is wrong
  // with it. The leader checks this before a command enters the log, so apply() gets only valid
  // commands. The result must depend only on the command, and not on the state, because the state
  // may change before the command is applied.
  virtual std::string command_error(std::string_view command) const = 0;

  // Returns how many records the state contains, for example how many counters. Nodes use this
  // number to limit how much memory clients can fill (see NodeConfig::record_count_max). A state
  // machine that does not override this function has no such limit.
  virtual uint64_t record_count() const { return 0; }
  // Returns how many records `command` would add to the state. The caller uses this to check that
  // the command fits into the remaining room, which is `enough` records.
  //
  // The function must never underestimate. To save work, it may overestimate, as long as the result
  // does not exceed `enough`. For example, if `enough` is 100 and the command adds at most 3
  // records, it may just return 3.
  // REQUIRES: command_error(command) is empty.
  virtual uint64_t added_record_count(std::string_view command, uint64_t enough) const {
    static_cast<void>(command), static_cast<void>(enough);
    return 0;
  }

  // Applies a command, and appends the answer for the client to `reply`. Returns false if the state
  // machine refuses the command. In this case, the state must not change, and `reply` should say
  // why. `time` is the log time, which is the time that the leader has written into the log entry.
  // It never goes back.
  virtual bool apply(LogTime time, std::string_view command, std::string& reply) = 0;

  // Answers a query from the current state. Appends the answer to `reply`. Returns false if the
  // query is not valid. `reply` is then a message that says what is wrong. `query` can be any
  // bytes, because it comes directly from a client.
  virtual bool read(std::string_view query, std::string& reply) const = 0;

  // Returns a hash of the state. Equal states must have equal hashes on all nodes. Nodes use the
  // hash to verify snapshots, and the simulator uses it to check that all nodes reach the same
  // state.
  virtual uint64_t hash() const = 0;

  // ---- Snapshots

  // Begins a snapshot, and returns an object from which the state can be read item by item. The
  // object must return the state as it was at this call, even if further commands are applied in
  // the meantime. Equal states must give equal items in the same order on all nodes.
  // REQUIRES: the object from the previous call has been destroyed.
  virtual std::unique_ptr<SnapshotSource> begin_snapshot() = 0;

  // Returns a new state machine of the same kind in its initial state.
  virtual std::unique_ptr<StateMachine> make_new() const = 0;

  // Adds one item of a snapshot to the state. The items of a snapshot are added in their order.
  // Returns an empty string, or a message that says what is wrong with the item. After an error,
  // this object is never used again.
  // REQUIRES: no command was applied to this object.
  virtual std::string load(std::string_view item) = 0;
};

}  // namespace tally
