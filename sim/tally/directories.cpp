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
    node.was_added = node.waits = number >= voter_count;
    node.known.resize(nodes_.size());
    if (!node.was_added) node.lists.set_own(first);
  }
}

uint64_t Directories::known(const TallyHost& host, NodeId peer) const {
  return nodes_[host.number()].known[peer.value() - 1];
}

bool Directories::refuses(const Node& node, const Node& peer, const TallyHost& peer_host) {
  const uint64_t found = peer_host.directory_id();
  return !accepts_directory(node.known[peer_host.number()], found, peer.was_added, node.waits) &&
         !node.lists.contains(peer_host.id(), found);
}

bool Directories::has_heard_of(const TallyHost& host, const TallyHost& peer) const {
  return !nodes_[host.number()].lists.find(peer.id()).empty();
}

bool Directories::is_new(const TallyHost& host) const {
  return host.has_node() && !host.node().raft().has_joined() && nodes_[host.number()].waits;
}

// Returns true if `node` accepts messages from `peer`. A peer that has lost its data is refused
// until the group adds it again as a new member.
bool Directories::accepts(Node& node, const Node& peer, const TallyHost& peer_host) {
  // Each data directory has a random id, so a changed id reveals that the peer has lost its data.
  uint64_t& known = node.known[peer_host.number()];
  const uint64_t found = peer_host.directory_id();
  if (refuses(node, peer, peer_host)) return false;
  // When `node` first meets a peer that has been in the group from the start, it remembers the id
  // of the peer's data directory. For peers added later, it learns that id from the list of
  // members.
  if (known == 0 && !peer.was_added) known = found;
  return true;
}

bool Directories::is_listed(const TallyHost& host, const TallyHost& peer) const {
  // A node that has lost its disk is replaced by a new node with the same node id, but without the
  // old votes and log entries. So also compare the ids of the data directories, or `host` would
  // mistake the new node for the old one (see core/raft/replaced.h).
  return nodes_[host.number()].lists.is_listed(peer.id(), peer.directory_id(),
                                               nodes_[peer.number()].was_added);
}

// Returns the entry for `peer` in `host`'s list of members, or null if there is none. If `peer` has
// lost its disk, an entry from before the loss does not count.
const Member* Directories::find(const TallyHost& host, const TallyHost& peer) const {
  for (const Member& member : nodes_[host.number()].lists.own().members) {
    if (member.id == peer.id() && is_listed(host, peer)) return &member;
  }
  return nullptr;
}

std::vector<uint32_t> Directories::left_behind(const std::vector<const TallyHost*>& running) const {
  // A node learns the new list of members only from a member that it already knows. If all of those
  // were replaced while the node was down, it refuses every connection from the group.
  if (running.empty()) return {};
  const auto list_index = [&](const TallyHost* host) {
    return nodes_[host->number()].lists.own().index;
  };
  const TallyHost* newest = std::ranges::max(running, {}, list_index);
  const auto votes_in = [&](const TallyHost* host, const TallyHost* peer) {
    const Member* member = find(*host, *peer);
    return member != nullptr && member->votes;
  };
  // The nodes whose list of members includes all running voters, or will include them once the node
  // has caught up.
  std::vector<const TallyHost*> informed;
  // The voters whose list of members is outdated, so that they may refuse the current members.
  // Non-voters are left out, because a node that is still joining accepts even unknown members.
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
  // A node in `behind` can catch up if it knows a node in `informed`, which has the current list of
  // members. If the node that catches up is still a member, others can then learn the list from it.
  for (size_t i = 0; i < informed.size(); ++i) {
    std::erase_if(behind, [&](const TallyHost* host) {
      if (find(*host, *informed[i]) == nullptr) return false;
      if (find(*newest, *host) != nullptr) informed.push_back(host);
      return true;
    });
  }
  // Nodes that were removed from the group are of no interest here.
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

bool Directories::are_connected(const TallyHost& from, VirtualTime sent_at, const TallyHost& to) {
  Node& sender = nodes_[from.number()];
  Node& receiver = nodes_[to.number()];
  // Drop the message if the receiver's disk was replaced while the message was in flight. A host
  // with a new disk runs a new node, and the connections to the old node are all closed.
  if (sent_at < receiver.disk_since) return false;
  // The sender's disk was replaced while the message was in flight. A real network could still
  // deliver the message over the old node's connection.
  if (sent_at < sender.disk_since) {
    // Deliver a message from before the sender lost its disk only if the receiver does not know the
    // sender's new data directory yet. A receiver that knows it would have closed the old
    // connection.
    return receiver.known[from.number()] != from.directory_id() &&
           !receiver.lists.contains(from.id(), from.directory_id());
  }
  if (!accepts(receiver, sender, from) || !accepts(sender, receiver, to)) return false;
  // Real nodes exchange their lists of members when they connect. The simulated network has no
  // connections, so the lists are compared at every message, and the node with the older list
  // learns the newer one.
  const LogIndex sender_index = sender.lists.own().index;
  const LogIndex receiver_index = receiver.lists.own().index;
  // For simplicity, a simulated node keeps a list of members that a peer has sent it even across a
  // restart. A real node forgets the list, but soon receives it again.
  if (sender_index > receiver_index) receiver.lists.add_report(from.id(), sender.lists.own());
  if (receiver_index > sender_index) sender.lists.add_report(to.id(), receiver.lists.own());
  return true;
}

void Directories::after_step(const TallyHost& host) {
  const Raft& raft = host.node().raft();
  Node& node = nodes_[host.number()];
  const LogIndex index = raft.members_index();
  const bool is_new = index != node.lists.own().index;
  const bool is_newly_committed = index > node.committed_index && index <= raft.commit_index();
  if (!is_new && !is_newly_committed) return;
  node.lists.set_own({index, raft.reachable_members()});
  // The list of members says which data directory belongs to each member. Remember these
  // directories only once the list is committed, because an uncommitted list can still be undone.
  if (!is_newly_committed) return;
  node.committed_index = index;
  node.lists.add_report(kNoNode, node.lists.own());
  node.waits =
      node.was_added && waits_to_join(node.lists.own().members, host.id(), host.directory_id());
  for (const Member& member : node.lists.own().members) {
    if (member.directory_id != 0) node.known[member.id.value() - 1] = member.directory_id;
  }
}

void Directories::on_new_disk(const TallyHost& host, VirtualTime at) {
  Node& node = nodes_[host.number()];
  node = Node();
  node.disk_since = at;
  node.was_added = node.waits = true;
  node.known.resize(nodes_.size());
}

}  // namespace tally::sim
