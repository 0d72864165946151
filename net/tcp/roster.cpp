#include "net/tcp/roster.h"

#include <algorithm>
#include <utility>

namespace tally {
namespace {

// Returns true if the id and the address of `member` are valid.
bool is_valid(const Member& member) {
  return members_error(std::vector<Member>{{.id = member.id, .address = member.address}}).empty() &&
         members_error(std::vector<PeerAddress>{{member.id, member.address}}).empty();
}

}  // namespace

void Roster::set_own(MemberList list) {
  if (list.members.empty()) {
    for (const NodeId id : node_file_.voters()) list.members.push_back({.id = id});
  }
  if (list.members.empty()) {
    for (const PeerAddress& node : config_.members) list.members.push_back({.id = node.id});
  }
  fill_in_addresses(list.members, config_.members);
  std::erase_if(guides_, [&](const auto& each) { return each.second.index <= list.index; });
  lists_.add_report(kNoNode, members_outside_log(list));
  lists_.set_own(std::move(list));
}

void Roster::add_guide(const net::Hello& hello) {
  const Member guide{NodeId(hello.node_id()), true, hello.directory_id(), hello.address()};
  if (!is_valid(guide) || guides_.size() == kMembersMax) return;
  guides_[guide.id] = {LogIndex(hello.members_index()), {guide}};
  lists_.add_report(kNoNode, members_outside_log(lists_.own()));
}

// Returns the nodes that this node must accept as peers, in addition to the members that its log
// lists (`in_log`).
MemberList Roster::members_outside_log(const MemberList& in_log) const {
  // If this node has lost its log, it still needs to know whose connections to accept. So start
  // with the copy of the member list that it keeps outside the log.
  MemberList list = node_file_.members();
  const Identity& self = config_.identity;
  // A node that is still joining the group may not know the current members. So it also accepts
  // connections from the nodes given in --peers.
  if (node_file_.is_waiting_to_join() &&
      is_waiting_to_join(in_log.members, self.node_id, self.directory_id)) {
    list.index = std::max(list.index, in_log.index + 1);  // older lists would be ignored
    for (const PeerAddress& node : config_.members) list.members.push_back({.id = node.id});
  }
  for (const auto& [id, guide] : guides_) {
    list.index = std::max(list.index, guide.index);
    list.members.insert(list.members.begin(), guide.members.front());
  }
  fill_in_addresses(list.members, config_.members);
  return list;
}

void Roster::add_report(NodeId from, uint64_t index, const Listed& members) {
  MemberList list{.index = LogIndex(index), .members = {}};
  if (list.index > lists_.own().index) {
    for (const net::Member& each : members) {
      Member member = from_message(each);
      if (is_valid(member)) list.members.push_back(std::move(member));
    }
  }
  lists_.add_report(from, std::move(list));
}

void Roster::list_own(Listed& members) const {
  if (lists_.own().index == LogIndex(0)) return;
  for (const Member& member : lists_.own().members) {
    // Limit the number of members in the message. No real group reaches this limit, but a forged
    // member list could.
    if (members.size() == static_cast<int>(MemberLists::kReportedMembersMax)) break;
    *members.Add() = to_message(member);
  }
}

bool Roster::is_member(NodeId id) const {
  return std::ranges::count(lists_.own().members, id, &Member::id) > 0;
}

// The order is:
// - The address in this node's own list of members.
// - The addresses that other nodes have reported. The peer may have moved while this node was down.
// - The address in this node's option --peers. If an administrator has given the group a wrong
//   address, the nodes still find each other, and the administrator can correct it.
//
// A reported address may belong to an attacker. Only a certificate proves that the node at this
// address is really the peer. So without TLS, this node uses reported addresses only for peers that
// are not in its own list.
std::vector<std::string> Roster::addresses_of(NodeId id) const {
  const bool can_authenticate = port_config_.credentials != nullptr && !port_config_.allows_plain;
  std::vector<std::string> addresses;
  const auto add = [&](const std::string& address) {
    const bool is_new = std::find(addresses.begin(), addresses.end(), address) == addresses.end();
    if (is_new) addresses.push_back(address);
  };
  for (const Member* member : lists_.find(id)) {
    add(member->address);
    if (!can_authenticate && is_member(id) && !member->address.empty()) break;
  }
  for (const PeerAddress& node : config_.members) {
    if (node.id == id && !addresses.empty()) add(node.address);
  }
  return addresses;
}

}  // namespace tally
