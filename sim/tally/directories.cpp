#include "sim/tally/directories.h"

#include <algorithm>

#include "sim/tally/tally_host.h"

namespace tally::sim {

Directories::Directories(const Params& params) : nodes_(static_cast<size_t>(params.nodes())) {
  const auto voter_count = static_cast<size_t>(params.nodes() - params.spares());
  MemberList first;
  for (size_t id = 1; id <= voter_count; ++id) first.members.push_back({.id = NodeId(id)});
  for (size_t number = 0; number < nodes_.size(); ++number) {
    Node& node = nodes_[number];
    node.was_added = node.is_waiting_to_join = number >= voter_count;
    node.known_directory_id.resize(nodes_.size());
    if (!node.was_added) node.lists.set_own(first);
  }
}

uint64_t Directories::known_directory_id(const TallyHost& host, NodeId peer) const {
  return nodes_[host.number()].known_directory_id[peer.value() - 1];
}

bool Directories::refuses(const Node& node, const Node& peer, const TallyHost& peer_host) {
  const uint64_t found = peer_host.directory_id();
  return !accepts_directory(node.known_directory_id[peer_host.number()], found, peer.was_added,
                            node.is_waiting_to_join) &&
         !node.lists.contains(peer_host.id(), found);
}

bool Directories::has_heard_of(const TallyHost& host, const TallyHost& peer) const {
  return !nodes_[host.number()].lists.find(peer.id()).empty();
}

bool Directories::is_new_node(const TallyHost& host) const {
  return host.has_node() && !host.node().raft().has_joined() &&
         nodes_[host.number()].is_waiting_to_join;
}

// Returns true if `node` accepts messages from `peer`. It refuses a peer whose disk was wiped,
// until that peer is added to the group again.
bool Directories::accepts(Node& node, const Node& peer, const TallyHost& peer_host) {
  // Each data directory has a random id, so a changed id reveals that the peer has lost its data.
  uint64_t& known_directory_id = node.known_directory_id[peer_host.number()];
  const uint64_t found = peer_host.directory_id();
  if (refuses(node, peer, peer_host)) return false;
  // For a peer that joined the group later, we learn the id of its data directory from the member
  // list, not from its messages.
  if (peer.was_added) return true;
  // On first contact, remember the id of the peer's data directory.
  if (known_directory_id == 0) known_directory_id = found;
  return true;
}

bool Directories::is_listed(const TallyHost& host, const TallyHost& peer) const {
  // Compare the id of the peer's data directory as well as its node id. A node that has lost its
  // disk comes back with the same node id, but must count as a different node, because its votes
  // and log are gone (see core/raft/replaced.h).
  return nodes_[host.number()].lists.is_listed(peer.id(), peer.directory_id(),
                                               nodes_[peer.number()].was_added);
}

// Returns the entry for `peer` in `host`'s list of members. Returns null if there is no entry, or
// if the entry dates from before `peer` lost its disk.
const Member* Directories::find(const TallyHost& host, const TallyHost& peer) const {
  for (const Member& member : nodes_[host.number()].lists.own().members) {
    if (member.id == peer.id() && is_listed(host, peer)) return &member;
  }
  return nullptr;
}

std::vector<uint32_t> Directories::stranded_hosts(
    const std::vector<const TallyHost*>& running) const {
  // A node accepts connections only from members that it knows. If all of those were replaced while
  // it was down, the node is stuck. Find such nodes.
  if (running.empty()) return {};
  const auto list_index = [&](const TallyHost* host) {
    return nodes_[host->number()].lists.own().index;
  };
  const TallyHost* newest = std::ranges::max(running, {}, list_index);
  const auto votes_in = [&](const TallyHost* host, const TallyHost* peer) {
    const Member* member = find(*host, *peer);
    return member != nullptr && member->votes;
  };
  // The nodes that know all current voters. An outdated node can get the new member list from one
  // of them.
  std::vector<const TallyHost*> informed;
  // The voters that have missed a membership change. They refuse connections from the new members,
  // so they may never catch up. (Non-voters are left out, because a node that is still joining
  // accepts unknown members.)
  std::vector<const TallyHost*> behind;
  for (const TallyHost* host : running) {
    const bool knows_all = std::ranges::all_of(running, [&](const TallyHost* peer) {
      return !votes_in(newest, peer) || find(*host, *peer) != nullptr;
    });
    if (knows_all || list_index(host) == list_index(newest)) {
      informed.push_back(host);
    } else if (votes_in(host, host)) {
      behind.push_back(host);
    }
  }
  // Simulate how the new member list spreads. Each `informed` node sends it to all outdated nodes
  // that it can reach. Those nodes are no longer `behind`. If they are still members, they join
  // `informed`, and send the list on in turn.
  for (size_t i = 0; i < informed.size(); ++i) {
    std::erase_if(behind, [&](const TallyHost* host) {
      if (find(*host, *informed[i]) == nullptr) return false;
      if (find(*newest, *host) != nullptr) informed.push_back(host);
      return true;
    });
  }
  // Collect the host numbers of the nodes that are stuck. Ignore nodes that have left the group,
  // because they need not catch up.
  std::vector<uint32_t> numbers;
  for (const TallyHost* host : behind) {
    const bool refuses_a_voter = std::ranges::any_of(running, [&](const TallyHost* peer) {
      return peer != host && votes_in(newest, peer) &&
             refuses(nodes_[host->number()], nodes_[peer->number()], *peer);
    });
    if (refuses_a_voter && find(*newest, *host) != nullptr) numbers.push_back(host->number());
  }
  return numbers;
}

bool Directories::try_connect(const TallyHost& from, VirtualTime sent_at, const TallyHost& to) {
  Node& sender = nodes_[from.number()];
  Node& receiver = nodes_[to.number()];
  // Drop the message if the receiver's disk was replaced while the message was in flight. A host
  // with a new disk runs a new node, and the connections to the old node are all closed.
  if (sent_at < receiver.disk_replaced_at) return false;
  // The sender's disk was replaced while this message was in flight. As in a real network, the
  // message may still arrive.
  if (sent_at < sender.disk_replaced_at) {
    const bool knows_of_new_disk =
        receiver.known_directory_id[from.number()] == from.directory_id() ||
        receiver.lists.contains(from.id(), from.directory_id());
    // Drop the message if the receiver knows that the sender's disk was replaced. A real receiver
    // would have closed the old connection by then.
    return !knows_of_new_disk;
  }
  if (!accepts(receiver, sender, from) || !accepts(sender, receiver, to)) return false;
  // Real nodes exchange their lists of members when they connect. The simulated network has no
  // connections, so the lists are compared at every message, and the node with the older list
  // learns the newer one.
  const LogIndex sender_index = sender.lists.own().index;
  const LogIndex receiver_index = receiver.lists.own().index;
  // For simplicity, a member list received from a peer survives a restart in the simulator. A real
  // node would forget the list, but the peer would soon send it again.
  if (sender_index > receiver_index) receiver.lists.add_report(from.id(), sender.lists.own());
  if (receiver_index > sender_index) sender.lists.add_report(to.id(), receiver.lists.own());
  return true;
}

void Directories::after_step(const TallyHost& host) {
  const Raft& raft = host.node().raft();
  Node& node = nodes_[host.number()];
  const LogIndex index = raft.members_index();
  const bool list_changed = index != node.lists.own().index;
  const bool is_newly_committed = index > node.committed_index && index <= raft.commit_index();
  if (!list_changed && !is_newly_committed) return;
  node.lists.set_own({index, raft.reachable_members()});
  // The node uses the new member list at once. But the steps below must wait until the list is
  // committed, because a new leader can still overwrite an uncommitted list.
  if (!is_newly_committed) return;
  node.committed_index = index;
  node.lists.add_report(kNoNode, node.lists.own());
  node.is_waiting_to_join = node.was_added && is_waiting_to_join(node.lists.own().members,
                                                                 host.id(), host.directory_id());
  // Remember the id of each member's data directory. A different id later reveals that the member
  // has lost its data.
  for (const Member& member : node.lists.own().members) {
    if (member.directory_id != 0) {
      node.known_directory_id[member.id.value() - 1] = member.directory_id;
    }
  }
}

void Directories::on_new_disk(const TallyHost& host, VirtualTime at) {
  Node& node = nodes_[host.number()];
  node = Node();
  node.disk_replaced_at = at;
  node.was_added = node.is_waiting_to_join = true;
  node.known_directory_id.resize(nodes_.size());
}

}  // namespace tally::sim
