// If most nodes of a group are lost for good, a surviving node can form a new group with itself as
// the only member. `tallyctl unsafe-recover` does this while the node is stopped.
#pragma once

#include <vector>

#include "core/raft/entry.h"
#include "core/raft/members.h"
#include "core/types.h"

namespace tally {

// If most nodes are lost for good, a surviving node can continue as a group of one. This is the
// term, the vote and the log entries that it must write to its disk to do so.
struct NewGroup {
  HardState hard_state;
  std::vector<Entry> entries;
};

// Returns what the node `self` must write to its log to become the only member of its group. The
// other arguments are its current term, its last entry, and the members in its log.
// REQUIRES: `members` contains this node and at least one other node.
NewGroup form_new_group(Term term, const EntryMark& last, const Members& members,
                        const Member& self);

}  // namespace tally
