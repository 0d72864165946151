// If most nodes of a group are lost for good, a surviving node can form a new group with itself as
// the only member. `tallyctl unsafe-recover` does this while the node is stopped.
#pragma once

#include <vector>

#include "core/raft/entry.h"
#include "core/raft/members.h"
#include "core/types.h"

namespace tally {

// When most nodes are permanently lost, the group can no longer elect a leader. To recover, one
// survivor removes all other members. This struct holds the term, vote and log entries that it must
// save for that.
struct NewGroup {
  HardState hard_state;
  std::vector<Entry> entries;
};

// If most nodes are lost for good, the group cannot elect a leader. This function lets the survivor
// `self` continue alone, by creating log entries that remove everyone else. The caller must save
// the result to disk.
// REQUIRES: `members` contains `self` and at least one other node.
NewGroup form_new_group(Term term, const EntryMark& last, const Members& members,
                        const Member& self);

}  // namespace tally
