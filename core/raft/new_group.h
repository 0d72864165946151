// If most nodes of a group are lost for good, a surviving node can form a new group with itself as
// the only member. `tallyctl unsafe-recover` does this while the node is stopped.
#pragma once

#include <vector>

#include "core/raft/members.h"
#include "core/types.h"
#include "core/wire/entry.h"

namespace tally {

// A group that is founded from the remains of another raises its term by this much, to avoid any
// term that the lost nodes may have used. Otherwise, two different entries could get the same index
// and term.
inline constexpr uint64_t kSkippedTerms = 1000;

// The term, vote and log entries that a surviving node must save to continue as a group of one.
struct NewGroup {
  HardState hard_state;
  std::vector<Entry> entries;
};

// Creates log entries that remove every member except `self`, so that this node can continue alone.
// The caller must save the result to disk.
//
// `term`, `last` and `members` are this node's current term, last log entry and member list.
// REQUIRES: `members` contains `self` and at least one other node.
NewGroup form_new_group(Term term, const EntryMark& last, const Members& members,
                        const Member& self);

}  // namespace tally
