#include "core/raft/new_group.h"

#include <utility>

namespace tally {
namespace {

// The new group skips this many terms, because the lost nodes may have reached later terms than
// this node has seen. If the new group reused such a term, two different entries could have the
// same index and term, and Raft could not tell them apart.
constexpr uint64_t kSkippedTerms = 1000;

}  // namespace

// Creates the log entries that make `self` the only member of the group.
//
// Nodes that join later will read these entries, and would refuse an irregular change of the
// members. So the function creates the same two entries as any other change: one begins it, and one
// ends it (see core/raft/members.h). If an earlier change is unfinished, an extra entry ends it
// first.
NewGroup form_new_group(Term term, const EntryMark& last, const Members& members,
                        const Member& self) {
  NewGroup group{.hard_state = {term + kSkippedTerms, self.id}, .entries = {}};
  Members now = members;
  const auto append = [&](Members next) {
    now = std::move(next);
    group.entries.push_back({.index = last.index + group.entries.size() + 1,
                             .term = group.hard_state.term,
                             .log_time = last.log_time,
                             .type = EntryType::kMembers,
                             .data = Bytes(now.encode())});
  };
  if (now.is_changing()) append(now.without_previous());
  append(now.change_to({self}));
  if (now.is_changing()) append(now.without_previous());
  return group;
}

}  // namespace tally
