#include "sim/server/operator/goals.h"

#include <algorithm>
#include <optional>
#include <utility>

namespace tally::sim {

namespace {

// Returns a goal that is reached when a leader has committed members that `fits` accepts.
Goal members_goal(std::function<bool(const Members&)> fits) {
  return [fits = std::move(fits)](const Node& node) {
    const Raft& raft = node.raft();
    return raft.is_leader() && !raft.is_changing_members() && fits(raft.members());
  };
}

}  // namespace

Goal transfer_goal(NodeId to) {
  return [to, terms = std::set<Term>()](const Node& node) mutable {
    const Raft& raft = node.raft();
    if (raft.leader() != kNoNode) terms.insert(raft.term());
    return to == kNoNode ? terms.size() > 1 : raft.leader() == to;
  };
}

Goal snapshot_goal(NodeId node) {
  return [node, oldest = std::optional<LogIndex>()](const Node& shown) mutable {
    if (shown.raft().id() != node) return false;
    const std::optional<SnapshotId>& snapshot = shown.raft().snapshot();
    const LogIndex index = snapshot ? snapshot->last.index : LogIndex(0);
    oldest = std::min(index, oldest.value_or(index));
    return index > *oldest || index >= shown.state().applied_index();
  };
}

Goal voters_goal(std::set<NodeId> voters) {
  return members_goal([voters = std::move(voters)](const Members& members) {
    return std::ranges::equal(members.list(), voters, [](const Member& member, NodeId id) {
      return member.id == id && member.votes;
    });
  });
}

Goal replacement_goal(NodeId id, std::optional<uint64_t> lost_directory) {
  return members_goal([id, lost_directory](const Members& members) {
    const Member* member = members.find(id);
    return member != nullptr && member->votes && member->directory_id != lost_directory;
  });
}

Goal address_goal(NodeId node, std::string address) {
  return members_goal([node, address = std::move(address)](const Members& members) {
    const Member* member = members.find(node);
    return member != nullptr && member->address == address;
  });
}

}  // namespace tally::sim
