#include "core/raft/new_group.h"

#include <utility>

namespace tally {
namespace {

// If most nodes are lost for good, a surviving node can form a new group. It then skips this many
// terms, because the lost nodes may have reached later terms than it has seen. If it reused such a
// term, two different entries could have the same index and term, and Raft could not tell them
// apart.
constexpr uint64_t kSkippedTerms = 1000;

}  // namespace

// Creates the log entries that make `self` the only member of the group.
//
// A change of the voters always takes two entries: one begins it, and one ends it (see
// core/raft/members.h). This function must follow that rule too, or nodes that join later would
// refuse the entries. If an earlier change is unfinished, an extra entry ends it first.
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
