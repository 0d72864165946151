// A goal is what a command of tallyctl is to bring about. The command may report success only if
// the goal was reached at some time while it ran, because the next fault may undo it at once.
#pragma once

#include <functional>
#include <set>
#include <string>

#include "sim/server/server_host.h"

namespace tally::sim {

// Is shown all running nodes when the command begins, and then each node after each of its steps.
// Returns true if this node shows that the goal is reached.
using Goal = std::function<bool(const ServerHost&)>;

// `to` may be kNoNode, which asks for any new leader.
Goal transfer_goal(NodeId to);
Goal snapshot_goal(NodeId node);
// The group has exactly these voters, and no learners.
Goal voters_goal(std::set<NodeId> voters);
// The new node on `host` votes in place of the one with the same id. `now` are the members when the
// command begins.
Goal replacement_goal(const Host& host, const Members& now);
Goal address_goal(NodeId node, std::string address);

}  // namespace tally::sim
