// If most nodes of a group are lost for good, one of the remaining nodes can form a new group with
// itself as the only member. form_new_group() creates the log entries for this change. `tallyctl
// unsafe-recover` adds them to the node's log while the node is stopped.
#pragma once

#include <vector>

#include "core/raft/entry.h"
#include "core/raft/members.h"
#include "core/types.h"

namespace tally {

// What must be written to the log of the node that forms a new group.
struct NewGroup {
  HardState hard_state;
  std::vector<Entry> entries;
};

// Returns the data that the node `self` must write to its log to become the only member of its
// group. The other arguments are the node's current term, its last log entry, and the members
// according to its log.
// REQUIRES: `members` contains this node and at least one other node.
NewGroup form_new_group(Term term, const EntryMark& last, const Members& members,
                        const Member& self);

}  // namespace tally
