#include "core/raft/member_lists.h"

#include <algorithm>
#include <utility>

#include "core/raft/replaced.h"

namespace tally {
namespace {

const Member* find_in(const MemberList& list, NodeId id) {
  const auto found = std::find_if(list.members.begin(), list.members.end(),
                                  [&](const Member& member) { return member.id == id; });
  return found == list.members.end() ? nullptr : &*found;
}

}  // namespace

bool is_waiting_to_join(const std::vector<Member>& members, NodeId id, uint64_t directory_id) {
  return std::none_of(members.begin(), members.end(), [&](const Member& member) {
    return member.id == id && member.directory_id == directory_id && member.votes;
  });
}

void MemberLists::set_own(MemberList list) {
  own_ = std::move(list);
  std::erase_if(reports_, [&](const auto& report) { return !may_report(report.first); });
}

void MemberLists::add_report(NodeId from, MemberList list) {
  // Ignore reports from non-members, so that strangers cannot fill the memory.
  if (!may_report(from)) return;
  if (list.members.size() > kReportedMembersMax) list.members.resize(kReportedMembersMax);
  reports_[from] = std::move(list);
}

// Returns true if we should accept a member list from this sender. We trust only nodes that we
// already know to be members.
bool MemberLists::may_report(NodeId from) const {
  // kNoNode means that the list comes from our own disk, not from another node.
  if (from == kNoNode) return true;
  if (find_in(own_, from) != nullptr) return true;
  // Our log may have been lost, so also check the copy of the member list that we keep in a
  // separate place on disk.
  const auto stored = reports_.find(kNoNode);
  return stored != reports_.end() && find_in(stored->second, from) != nullptr;
}

std::vector<const Member*> MemberLists::find(NodeId id) const {
  std::vector<const Member*> found;
  if (const Member* member = find_in(own_, id)) found.push_back(member);
  for (const auto& [from, list] : reports_) {
    const Member* member = list.index > own_.index ? find_in(list, id) : nullptr;
    if (member != nullptr) found.push_back(member);
  }
  return found;
}

bool MemberLists::contains(NodeId id, uint64_t directory_id) const {
  const std::vector<const Member*> found = find(id);
  return directory_id != 0 && std::any_of(found.begin(), found.end(), [&](const Member* member) {
           return member->directory_id == directory_id;
         });
}

bool MemberLists::is_listed(NodeId id, uint64_t directory_id, bool was_added) const {
  const Member* member = find_in(own_, id);
  return is_listed_node(member == nullptr ? 0 : member->directory_id, directory_id, was_added);
}

}  // namespace tally
