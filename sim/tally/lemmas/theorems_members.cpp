// The theorems about changes of the members (thesis §4).
#include <fmt/format.h>

#include <algorithm>
#include <utility>

#include "sim/tally/lemmas/theorems.h"

namespace tally::sim {

void RaftTheorems::on_disk_replaced(NodeId node) {
  ObservedNode fresh;
  fresh.member_lists.push_back({LogIndex(0), Members()});
  fresh.earlier = std::exchange(observed(node).earlier, {});
  fresh.earlier.push_back(std::move(observed(node)));
  observed(node) = std::move(fresh);
}

// Returns what we know about `member`, looking it up by both node id and data directory. Node ids
// alone are not unique, because they are reused after a disk is lost.
const RaftTheorems::ObservedNode& RaftTheorems::observed(const Member& member) const {
  const ObservedNode& newest = nodes_[member.id.value() - 1];
  for (const ObservedNode& earlier : newest.earlier) {
    // A founding member has a `directory_id` of 0. It was the first node to run on its host, so it
    // is the first element of `newest.earlier`.
    if (member.directory_id == 0 || member.directory_id == earlier.directory_id) return earlier;
  }
  return newest;
}

// Called when a membership change is appended to the node's log. Records the new list of members.
// If this node is the leader that created the entry, also checks that the change is allowed.
void RaftTheorems::on_members_entry(const Raft& raft, ObservedNode& node, const Entry& entry) {
  const std::optional<Members> next = Members::decode(entry.data.view());
  // `next` is empty if the entry is malformed. We need not report that bug here, because
  // Raft::adopt_members_from() decodes the same entry and reports it with a failed CHECK.
  if (!next) return;
  const MembersAt before = node.member_lists.back();
  node.member_lists.push_back({entry.index, *next});
  if (!raft.is_leader() || entry.term != raft.term()) return;
  if (before.index > raft.commit_index()) {
    violate(Oracle::kMembers, "a change begins before the last one is committed",
            mentioning("{} changes the members in entry {}, but the previous change, in entry {}, "
                       "is not committed yet",
                       raft.id(), entry.index, before.index));
  }
  if (!before.members.is_changing()) changes_.push_back({entry.index, entry.term});
  const Members expected = before.members.is_changing() ? before.members.without_previous()
                                                        : before.members.change_to(next->list());
  if (*next == expected) return;
  violate(Oracle::kMembers, "old and new voters can decide without each other",
          mentioning("{} changes the members in entry {} in such a way that a quorum before the "
                     "change might not overlap with a quorum after it",
                     raft.id(), entry.index));
}

RaftTheorems::Change* RaftTheorems::find_change(LogIndex index, Term term) {
  const auto found = std::find_if(changes_.begin(), changes_.end(), [&](const Change& change) {
    return change.index == index && change.term == term;
  });
  return found == changes_.end() ? nullptr : &*found;
}

Members RaftTheorems::committed_members(LogIndex index) const {
  const auto later = std::ranges::upper_bound(committed_members_, index, {}, &MembersAt::index);
  return later == committed_members_.begin() ? Members() : later[-1].members;
}

std::vector<NodeId> RaftTheorems::changed_members() const {
  std::vector<NodeId> ids;
  if (committed_members_.empty()) return ids;
  for (const Member& member : committed_members_.back().members.list()) ids.push_back(member.id);
  return ids;
}

MemberChanges RaftTheorems::member_changes() const {
  MemberChanges result;
  for (const Change& change : changes_) {
    ++(change.is_committed     ? result.committed
       : change.is_rolled_back ? result.rolled_back
                               : result.abandoned);
  }
  return result;
}

// Returns true if the node is a voter, or was one before a membership change that is not committed
// yet (Raft thesis §4.2.2), or is a member whose vote a candidate with an older log needs. Only
// such nodes may begin an election.
bool RaftTheorems::may_campaign(const Raft& raft, const ObservedNode& node) {
  // Go through the node's member lists from newest to oldest.
  for (size_t i = node.member_lists.size(); i-- > 0;) {
    const auto& [list_index, members] = node.member_lists[i];
    // The list may still name a lost node with the same id.
    const Member* member = members.find(raft.id());
    const RaftConfig& own = raft.config();
    const bool is_listed =
        member != nullptr && (member->directory_id == 0 ? !own.voters.empty()
                                                        : member->directory_id == own.directory_id);
    if (is_listed && (members.is_voter(raft.id()) || node.blocks_election)) return true;
    // `node.commit_index` is the node's commit index from before the event that it has just
    // handled.
    const bool was_committed = list_index <= node.commit_index;
    // A committed member list replaces all older lists, so there is no need to look further back.
    if (was_committed) break;
  }
  return false;
}

// Checks that the node uses the newest list of members in its log, even if that list is not
// committed yet (§4.1).
void RaftTheorems::check_members(const Raft& raft, const ObservedNode& node) {
  if (raft.members() == node.member_lists.back().members) return;
  const LogIndex index = node.member_lists.back().index;
  violate(Oracle::kMembers, "a node uses a list of members that differs from its log",
          fmt::format("n{} uses a list of members that differs from {}", raft.id().value(),
                      index == LogIndex(0)
                          ? "the initial one, although its log contains no newer list"
                          : fmt::format("the newest one in its log (entry {})", index.value())));
}

bool RaftTheorems::is_quorum(const std::vector<NodeId>& ids) const {
  return std::all_of(nodes_.begin(), nodes_.end(), [&](const ObservedNode& node) {
    const Members& members = node.member_lists.back().members;
    return members.list().empty() || members.has_quorum(ids);
  });
}

}  // namespace tally::sim
