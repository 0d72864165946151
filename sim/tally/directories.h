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

  // Returns true if a message that `from` has sent at `sent_at` reaches the node on `to`. Returns
  // false if one of the two nodes refuses the other.
  bool are_connected(const TallyHost& from, VirtualTime sent_at, const TallyHost& to);
  // Returns true if the node on `host` may accept answers from `peer`. It must not if `peer` has
  // lost its data and `host` still lists the old node as a member. The peer no longer has the old
  // node's votes and log entries, so it cannot answer for that node (see core/raft/replaced.h).
  bool is_listed(const TallyHost& host, const TallyHost& peer) const;
  // Call this each time that the node on `host` has run. Copies the node's current list of members.
  // If the list is committed, also remembers the id of each member's data directory.
  void after_step(const TallyHost& host);
  // Call this when the host has got a new, empty disk. The other nodes then treat its node as a
  // stranger, and refuse it until it has been added to the group.
  void on_new_disk(const TallyHost& host, VirtualTime at);
  // Returns the id of the data directory of `peer`, as the host's node remembers it. Returns 0 if
  // the two nodes have never met. If the peer later shows a different id, it has lost its data.
  uint64_t known(const TallyHost& host, NodeId peer) const;
  // Returns true if the host's node has never joined the group and is waiting to be added. A real
  // node reports this to the administrator in its status.
  bool is_new(const TallyHost& host) const;

 private:
  // The node on one host, and what it remembers about the other nodes.
  struct Node {
    // When the host got its current disk. Before this time, a different node with the same id ran
    // on the host.
    VirtualTime disk_since = VirtualTime::min();
    // True if this node did not belong to the group when the run began.
    bool was_added = false;
    // True while this node is waiting to join the group as a voter. The wait ends when the node
    // sees a committed list of members that gives it a vote. Always false for the group's original
    // members.
    bool waits = false;
    // For each other host: the id of its data directory, as this node remembers it. 0 if the two
    // nodes have never met.
    std::vector<uint64_t> known;
    // This node's own list of members, and the lists that other nodes have reported to it. For
    // simplicity, the reported lists survive a restart. A real node forgets them, but soon receives
    // them again.
    MemberLists lists;
    // The log index of the newest committed list of members that this node has seen.
    LogIndex committed_index;
  };

  static bool accepts(Node& node, const Node& peer, const TallyHost& peer_host);

  // What is known about the node on each host. The index is the number of the host.
  std::vector<Node> nodes_;
};

}  // namespace tally::sim
