#include "core/raft/new_group.h"

#include <utility>

namespace tally {

// Creates the log entries that make `self` the only member of the group.
NewGroup form_new_group(Term term, const EntryMark& last, const Members& members,
                        const Member& self) {
  NewGroup group{.hard_state = {term + kSkippedTerms, self.id}, .entries = {}};
  Members current = members;
  const auto append = [&](Members next) {
    current = std::move(next);
    group.entries.push_back({.index = last.index + group.entries.size() + 1,
                             .term = group.hard_state.term,
                             .log_time = last.log_time,
                             .type = EntryType::kMembers,
                             .data = Bytes(current.encode())});
  };
  // The group may have been in the middle of changing its voters. Complete that change, because a
  // new one cannot begin until then.
  if (current.is_changing()) append(current.without_previous());
  // Make `self` the only voter. Like every change of voters, this must take two log entries (joint
  // consensus). Otherwise, nodes that join later would refuse the change.
  append(current.change_to({self}));
  if (current.is_changing()) append(current.without_previous());
  return group;
}

}  // namespace tally
