#include "net/server/node_commands.h"

#include <fmt/format.h>

#include <utility>

namespace tally {

std::string transfer_leadership(Node& node, NodeId to) {
  if (!node.raft().is_leader()) return "the node is not the leader";
  if (to == node.raft().id()) return "it is already the leader";
  if (to != kNoNode && !node.raft().members().is_voter(to)) {
    return fmt::format("node {} is not a voter. 'tallyctl members' lists all members", to.value());
  }
  // Refuse to transfer the leadership to a follower that cannot take over. The attempt would only
  // block the clients, because the leader accepts no increments during a transfer.
  for (const Raft::Follower& follower : node.raft().followers()) {
    if (follower.id != to) continue;
    if (follower.is_silent) return fmt::format("node {} does not answer the leader", to.value());
    if (follower.state == "repair") return fmt::format("node {} is being repaired", to.value());
    if (follower.state == "stalled") {
      return fmt::format("the leader's entries do not reach node {}", to.value());
    }
  }
  node.request_transfer(to);
  return {};
}

std::string change_members(Node& node, const net::MembersCommand& command,
                           const std::vector<PeerAddress>& peers, const NodeFile& file) {
  if (!node.raft().is_leader()) return "the node is not the leader";
  const auto read = [&](const auto& messages) {
    std::vector<Member> members;
    for (const net::Member& message : messages) {
      Member member = from_message(message);
      // Clients do not know the data directory ids of existing members, so fill them in from the
      // current member list.
      const Member* current = node.raft().members().find(member.id);
      if (current != nullptr && member.directory_id == 0) {
        member.directory_id = current->directory_id;
      }
      members.push_back(std::move(member));
    }
    return members;
  };
  std::vector<Member> to = read(command.to());
  // Fill in each member's network address and data directory id, where they are missing. The list
  // of members becomes part of the log, so nodes that are added later can read this information
  // there.
  fill_in_addresses(to, peers);
  for (Member& member : to) {
    if (member.directory_id != 0) continue;
    member.directory_id =
        member.id == node.raft().id() ? file.directory_id() : file.peer_directory_id(member.id);
  }
  std::vector<PeerAddress> addresses;
  for (const Member& member : to) {
    if (!member.address.empty()) addresses.push_back({member.id, member.address});
  }
  const std::string error = members_error(addresses);
  return error.empty() ? node.change_members(read(command.from()), to) : error;
}

}  // namespace tally
