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
bool waits_to_join(const std::vector<Member>& members, NodeId id, uint64_t directory_id);

class MemberLists {
 public:
  // The largest number of members in a list that another node has reported. While the members of
  // the group are changing, such a list contains the old and the new members.
  static constexpr size_t kReportedMax = 2 * kMembersMax;

  // The list from the node's own log.
  const MemberList& own() const { return own_; }
  void set_own(MemberList list);
  // Stores the list of members that the node `from` has reported, in place of its previous report.
  // If `from` is not a member itself, the report is ignored, so that strangers cannot fill the
  // memory.
  //
  // Pass kNoNode as `from` to store the list from this node's own data directory. If the log was
  // lost, that list may be the newest one that this node has.
  void add_report(NodeId from, MemberList list);

  // Looks up the node `id` in this node's own list of members, and then in all newer lists that
  // other nodes have reported. Returns the matches in that order. The pointers are valid until a
  // list changes.
  std::vector<const Member*> find(NodeId id) const;
  // Returns true if the node `id` with the data directory `directory_id` is a member, according to
  // this node's own list or to a newer list that another node has reported.
  bool contains(NodeId id, uint64_t directory_id) const;
  // Returns true if this node's own list of members contains the node `id` with the data directory
  // `directory_id`. The directory matters because a node that replaces a lost node has the same id
  // (see core/raft/replaced.h).
  //
  // Set `was_added` if the node `id` joined after the group was founded.
  bool is_listed(NodeId id, uint64_t directory_id, bool was_added) const;

 private:
  bool may_report(NodeId from) const;

  MemberList own_;
  // The newest list of members that each other node has reported, by node id. The list from this
  // node's own data directory is also kept here, under kNoNode.
  std::map<NodeId, MemberList> reports_;
};

}  // namespace tally
