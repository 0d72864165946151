#include "core/raft/new_group.h"

#include <utility>

namespace tally {
namespace {

// If most nodes are lost for good, a surviving node can start a new group on its own. It then
// raises its term by this much, to avoid any term that the lost nodes may have used. Otherwise, two
// different entries could get the same index and term.
constexpr uint64_t kSkippedTerms = 1000;

}  // namespace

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
