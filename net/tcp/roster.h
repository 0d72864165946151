// Roster: the nodes with which this node talks in one group, and their addresses. Its sources are
// the log, the file NODE, the option --peers, and the reports of other nodes.
#pragma once

#include <cstdint>
#include <map>
#include <string>
#include <vector>

#include "core/raft/member_lists.h"
#include "net/identity/node_file.h"
#include "net/tcp/transport_owner.h"

namespace tally {

class Roster {
 public:
  using Listed = google::protobuf::RepeatedPtrField<net::Member>;

  // All arguments must outlive this object.
  Roster(const TransportConfig& config, const PortConfig& port_config, const NodeFile& node_file)
      : config_(config), port_config_(port_config), node_file_(node_file) {}

  // See Transport::set_members().
  void set_own(MemberList list);
  // Takes the caller for a member, until this node's own list is as new as the caller's.
  void add_guide(const net::Hello& hello);
  // Remembers who the node `from` thinks the members are, as of the log entry `index`.
  void add_report(NodeId from, uint64_t index, const Listed& members);
  // Writes the members into a HelloReply or LogProgress message. The list is left out if the group
  // still has its original members.
  template <class NetMessage>
  void fill_in(NetMessage& message) const {
    message.set_members_index(lists_.own().index.value());
    list_own(*message.mutable_members());
  }

  const MemberLists& lists() const { return lists_; }
  // Returns true if this node's own list has `id`, and false if at most a report has it.
  bool is_member(NodeId id) const;
  // Returns the addresses at which a node may be, the most likely first. The result is empty if it
  // is in no list any more.
  std::vector<std::string> addresses_of(NodeId id) const;

 private:
  MemberList members_outside_log(const MemberList& in_log) const;
  void list_own(Listed& members) const;

  const TransportConfig& config_;
  const PortConfig& port_config_;
  const NodeFile& node_file_;
  MemberLists lists_;
  std::map<NodeId, MemberList> guides_;  // each list has only the guide itself
};

}  // namespace tally
