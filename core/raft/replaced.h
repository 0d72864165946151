// If a node has lost its data directory, the group replaces it with a new node that has the same
// id. Some members may not have heard of the replacement yet. The functions in this file help them
// to tell the new node from the lost one.
//
// A member that has not heard of the replacement still counts the lost node as a voter. It must
// accept the new node's requests, because the new node may be the leader that sends it the missing
// part of the log. But it must ignore the new node's answers: the new node lacks the log entries
// and the votes that the lost node had. If its answers counted, they could elect a leader that
// lacks committed entries.
#pragma once

#include <cstdint>
#include <variant>

#include "core/wire/message.h"

namespace tally {

// Returns true if `message` is a reply that counts towards a quorum: a vote, or a follower's answer
// to entries or a snapshot.
inline bool counts_for_quorum(const Message& message) {
  return std::holds_alternative<VoteReply>(message) ||
         std::holds_alternative<AppendReply>(message) ||
         std::holds_alternative<SnapshotReply>(message);
}

// Compares a node with the member that has the same id in a list of members. `found` is the data
// directory of the node, and `listed` is the data directory in the list (see Member::directory_id).
// Returns true if the node is this member, and false if it has replaced the member.
//
// `listed` is 0 if the member has belonged to the group since the beginning. There is then no id to
// compare. In this case, the node is this member if the node has also belonged to the group since
// the beginning, which means that `was_added` is false.
inline bool is_listed_node(uint64_t listed, uint64_t found, bool was_added) {
  return listed == 0 ? !was_added : listed == found;
}

}  // namespace tally
