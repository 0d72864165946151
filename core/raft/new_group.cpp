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
  // If an earlier change of the voters is unfinished, end it first.
  if (now.is_changing()) append(now.without_previous());
  // Like any change of the voters, this one takes two entries (see core/raft/members.h). Otherwise,
  // nodes that join later would refuse it.
  append(now.change_to({self}));
  if (now.is_changing()) append(now.without_previous());
  return group;
}

}  // namespace tally
