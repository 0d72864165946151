// NodeStatus is what a node tells the simulator about itself. The simulator uses it to choose the
// targets of faults (for example, the leader), to measure progress, and to draw diagrams of the
// run.
#pragma once

#include <cstddef>
#include <cstdint>

#include "core/types.h"

namespace tally::sim {

struct NodeStatus {
  // kFollower, kPreCandidate (the node asks for pre-votes), kCandidate or kLeader.
  using Role = NodeRole;
  Role role = Role::kFollower;
  Term term{};
  NodeId voted_for{};
  // The node that leads, as far as this node knows. A leader names itself.
  NodeId leader{};
  // The log contains the entries after `base_index`, up to and including `last_index`. A snapshot
  // has replaced all earlier entries.
  LogIndex base_index{};
  LogIndex last_index{};
  // The term of the entry at `last_index`.
  Term last_term{};
  // The node believes that its log is safely on disk up to this index.
  LogIndex durable_index{};
  LogIndex commit_index{};
  LogIndex applied_index{};
  // True while a change of the members is not committed yet.
  bool is_changing_members = false;

  // The fields below describe features of Tally that most other simulated systems do not have.

  // True if the node's log is damaged, and the node waits until the leader has repaired it.
  bool is_repairing = false;
  // True if the node has forgotten its term and its vote, because its disk is damaged.
  bool votes_lost = false;
  // How strongly this node is preferred as the leader. Once the faults have ended, the voter with
  // the highest priority must become the leader.
  uint64_t priority = 0;
  // How many sessions of clients are open in the state of the node.
  size_t session_count = 0;

  bool is_leader() const { return role == Role::kLeader; }
  friend bool operator==(const NodeStatus&, const NodeStatus&) = default;
};

}  // namespace tally::sim
