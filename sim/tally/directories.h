// Directories simulates how the nodes of a real cluster notice that a node has lost its data.
//
// When two real nodes connect, each tells the other the random id of its data directory, and each
// remembers the id of the other. A node that comes back with an empty disk has a new id. The others
// refuse it until the group has removed the old node and added the new one. Real nodes use the same
// code for this decision: accepts_directory() in core/raft/members.h, and MemberLists in
// core/raft/member_lists.h.
//
// The simulated network has no connections. So Directories makes this decision for every message.
#pragma once

#include <cstdint>
#include <vector>

#include "core/raft/member_lists.h"
#include "core/types.h"
#include "sim/plan/scenario.pb.h"
#include "sim/world/event_queue.h"

namespace tally::sim {

class TallyHost;

class Directories {
 public:
  explicit Directories(const Params& params);

  // Returns true if the message that `from` sent at time `sent_at` reaches `to`, and false if
  // either node refuses the connection. For example, nodes refuse a peer that has lost its data and
  // restarted with an empty disk.
  bool try_connect(const TallyHost& from, VirtualTime sent_at, const TallyHost& to);
  // Returns true if `host` may count `peer` towards a quorum. A peer whose disk was replaced is a
  // new node. The new node counts only after it has replaced the old node in `host`'s member list.
  bool is_listed(const TallyHost& host, const TallyHost& peer) const;
  // Call this whenever the node on `host` has handled an event. It updates our copy of the node's
  // member list.
  void after_step(const TallyHost& host);
  // Call this when `host` has got a new, empty disk. The node on it then counts as a new node: the
  // others refuse it until it has been added to the group.
  void on_new_disk(const TallyHost& host, VirtualTime at);
  // Every data directory has a random id. Nodes remember each other's ids, because a changed id
  // reveals that a node has lost its data. This function returns the id that `host` remembers for
  // `peer`, or 0 if it has none yet.
  uint64_t known_directory_id(const TallyHost& host, NodeId peer) const;
  // A new node is not a member until an administrator adds it to the group. Returns true if the
  // node on `host` is still waiting for that. A real administrator would see this in the node's
  // status.
  bool is_new_node(const TallyHost& host) const;
  // Returns true if the node accepts every peer that was added later, like itself.
  bool accepts_added_nodes(uint32_t host) const { return nodes_[host].is_waiting_to_join; }
  // Returns true if `peer`'s node id appears in `host`'s own member list, or in a newer list that
  // `host` has received.
  bool has_heard_of(const TallyHost& host, const TallyHost& peer) const;
  // Returns the hosts that can never reconnect, because every member they know was replaced while
  // they were down. The simulated operator must replace these hosts.
  std::vector<uint32_t> stranded_hosts(const std::vector<const TallyHost*>& running) const;

 private:
  // One node's view of the group: who the members are, and whether the node itself has joined yet.
  struct Node {
    // The time at which this host's disk was last replaced. From then on, the host counts as a new
    // node.
    VirtualTime disk_replaced_at = VirtualTime::min();
    // True if this node did not belong to the group when the run began.
    bool was_added = false;
    // True if this is a new node that is still waiting for a committed membership change to make it
    // a voter.
    bool is_waiting_to_join = false;
    // For each other node: the id of its data directory, as this node remembers it. 0 if the two
    // nodes have never been in contact.
    std::vector<uint64_t> known_directory_id;
    // A node accepts connections only from members, but its own log may be too old to mention the
    // newest ones. So nodes send each other their lists of members. This field holds the node's own
    // list and the lists that it has received.
    MemberLists lists;
    // The log index of the newest committed list of members that this node has seen.
    LogIndex committed_index;
  };

  const Member* find(const TallyHost& host, const TallyHost& peer) const;
  static bool refuses(const Node& node, const Node& peer, const TallyHost& peer_host);
  static bool accepts(Node& node, const Node& peer, const TallyHost& peer_host);

  // nodes_[i] holds what the node on host i knows about the other members.
  std::vector<Node> nodes_;
};

}  // namespace tally::sim
