// NodeParts holds what the classes Requests, LogWriter and Snapshots share. Node (core/node/node.h)
// owns one NodeParts object, and gives each of them a reference to it.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "core/env.h"
#include "core/node/config.h"
#include "core/node/storage.h"
#include "core/node/work_budget.h"
#include "core/note.h"
#include "core/raft/raft.h"
#include "core/session/replicated_state.h"
#include "core/wire/message.h"

namespace tally {

struct NodeParts {
  NodeConfig config;
  Network& network;
  Storage& storage;
  ReplicatedState state;
  // Two budgets, so that neither reads nor writes can starve the others.
  WorkBudget applying;
  WorkBudget reading;
  // True if the budget has ended before all committed entries were applied.
  bool has_backlog = false;
  // The node's Raft algorithm. Empty until Node::start() has succeeded. All parts of the node may
  // use it, but only the class Node calls Raft::step().
  std::optional<Raft> raft = {};
  // Says why the node has stopped, or which problem it found on its disk when it started. Empty if
  // there was no problem.
  std::string message = {};
  std::string obstacle = {};  // see Node::last_obstacle()
  // The time at which the current call of Node::wake() began.
  Time now = {};
  // The events that the next call of Raft::step() will process, such as received messages and
  // completed writes. Raft processes them in this order.
  std::vector<Input> inputs = {};
  // All trace events of the current wake-up.
  std::vector<Note> notes = {};
  // True if this leader has refused a command for lack of room that expired sessions may hold, and
  // has applied no entry since. Only an entry ends them (see Ticks).
  bool waits_for_expiry = false;

  // Returns true if this node cannot answer from the state after the entry `index`, because its
  // disk has no room for that entry, or because it is outvoted.
  bool is_out_of_reach(LogIndex index) const {
    if (raft->is_outvoted()) return true;
    return index > raft->commit_index() && storage.is_full();
  }
  void note(NoteKind kind, NodeId peer = kNoNode, uint64_t a = 0, uint64_t b = 0) {
    notes.push_back(Note{kind, peer, a, b});
  }
  // Sends `content` from this node to `to`, which is another node or a client. `content` is one of
  // the structs in core/wire/message.h, for example a ClientResponse.
  template <class Kind>
  void send(Endpoint to, Kind&& content) {
    network.send({endpoint_of(config.raft.id), to, std::forward<Kind>(content)});
  }
};

}  // namespace tally
