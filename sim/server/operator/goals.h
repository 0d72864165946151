// A goal is what a command of tallyctl is to bring about. The command may report success only if
// the goal was reached at some time while it ran, because the next fault may undo it at once.
#pragma once

#include <functional>
#include <optional>
#include <set>
#include <string>

#include "core/node/node.h"

namespace tally::sim {

// Is shown all running nodes of its group when the command begins, and then each node after each of
// its steps. Returns true if this node shows that the goal is reached.
using Goal = std::function<bool(const Node&)>;

// `to` may be kNoNode, which asks for any new leader.
Goal transfer_goal(NodeId to);
Goal snapshot_goal(NodeId node);
// The group has exactly these voters, and no learners.
Goal voters_goal(std::set<NodeId> voters);
// A node with this id votes, and not with the data directory that is lost, if there is one.
Goal replacement_goal(NodeId id, std::optional<uint64_t> lost_directory);
Goal address_goal(NodeId node, std::string address);

}  // namespace tally::sim
