#include "core/raft/new_group.h"

#include <utility>

namespace tally {
namespace {

// A new group skips this many terms, because the lost nodes may have reached later terms than the
// survivor. Reusing such a term could give two different entries the same index and term.
constexpr uint64_t kSkippedTerms = 1000;

}  // namespace

// Creates the log entries that make `self` the only member of the group.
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
  // The group may have been in the middle of changing its voters. Complete that change, because a
  // new one cannot begin until then.
  if (now.is_changing()) append(now.without_previous());
  // Make `self` the only voter in two steps (joint consensus, see core/raft/members.h). Nodes that
  // join later check the log entries that they receive, and refuse a change of the voters in a
  // single step.
  append(now.change_to({self}));
  if (now.is_changing()) append(now.without_previous());
  return group;
}

}  // namespace tally
