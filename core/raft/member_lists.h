// MemberLists: the lists of members that a node knows. From these lists, the node knows with which
// other nodes it may talk.
//
// A node finds the members of its group in its log. But if it was down or paused, it does not have
// the newest log entries yet. Meanwhile, the group may have got new members, and one of them may be
// the leader that sends these entries. So the nodes tell each other their lists of members, and a
// node also accepts the nodes in these reported lists.
//
// A reported list can be false, because an attacker may have taken over the computer that has sent
// it. So a report can only make a node accept more nodes, and never fewer. It does not change the
// node's own list, and it replaces only the last report of the same sender. If a node was accepted
// only because of a report, its answers do not count towards a quorum (core/raft/replaced.h).
#pragma once

#include <cstdint>
#include <map>
#include <vector>

#include "core/raft/members.h"
#include "core/types.h"

namespace tally {

struct MemberList {
  LogIndex index;  // the log entry that has brought this list; 0: the members have never changed
  std::vector<Member> members;
};

// A node that was started with --join waits until the group has given it a vote. This function
// returns true if it still waits. `members` is the newest committed list of members that the node
// knows, and `id` and `directory_id` are its own.
//
// The node does not stop waiting when it reads the first list of members. While it catches up with
// the log, it reads old lists, which can contain a lost node in place of the current leader. If the
// node trusted such a list, it would refuse the leader, and could never catch up. An old list can
// even contain the node itself as a learner, if an earlier attempt to add it was given up.
bool is_waiting_to_join(const std::vector<Member>& members, NodeId id, uint64_t directory_id);

class MemberLists {
 public:
  // The size limit for a list of members that another node reports. It is twice the usual limit,
  // because during a change of the members, such a list contains both the old and the new members.
  static constexpr size_t kReportedMembersMax = 2 * kMembersMax;

  // The list from the node's own log.
  const MemberList& own() const { return own_; }
  void set_own(MemberList list);
  // Stores the member list that node `from` has sent us, replacing its previous list. Lists from
  // non-members are ignored. Pass kNoNode as `from` for the backup list that this node keeps on
  // disk in case it loses its log.
  void add_report(NodeId from, MemberList list);

  // This node may have missed a change of the members. So this function looks for `id` not only in
  // the node's own list, but also in more recent lists from other nodes. It returns every match.
  // The pointers are valid until a list changes.
  std::vector<const Member*> find(NodeId id) const;
  // Returns true if a member has both this node id and this data directory id. The function
  // searches this node's own list of members, and any newer lists that other nodes have sent.
  bool contains(NodeId id, uint64_t directory_id) const;
  // Tells a member apart from another node with the same `id`: a lost node and its replacement can
  // share an id (see core/raft/replaced.h). Returns true if the given node is the one that this
  // node's own list of members refers to.
  //
  // Nodes are told apart by `directory_id`, the random id of their data directory. The list lacks
  // this id for the group's original members. A node matches such a member if `was_added` is false,
  // which means that the node did not join later. If the list does not contain `id` at all, the
  // result is also `!was_added`.
  bool is_listed(NodeId id, uint64_t directory_id, bool was_added) const;

 private:
  bool may_report(NodeId from) const;

  MemberList own_;
  // The latest member list received from each node. The special key kNoNode is for the list that we
  // loaded from our own disk.
  std::map<NodeId, MemberList> reports_;
};

}  // namespace tally
