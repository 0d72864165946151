// Admission: decides which peers and clients may talk to one group of this node. It keeps out the
// nodes and clients of other clusters, nodes that are no members, and members that have lost their
// data. It does no I/O, apart from telling the file NODE of a new peer.
#pragma once

#include <cstdint>
#include <set>
#include <string>
#include <vector>

#include "core/raft/member_lists.h"
#include "net/tcp/node_file.h"
#include "net/tcp/transport_owner.h"

namespace tally {

class Admission {
 public:
  using Verdict = PortUser::Verdict;

  // All arguments must outlive this object.
  Admission(const TransportConfig& config, NodeFile& node_file, const MemberLists& member_lists)
      : config_(config), node_file_(node_file), member_lists_(member_lists) {}

  // See PortUser::check_handshake(). Remembers the data directory of an accepted peer.
  Verdict check(const net::Hello& hello);
  // For a connection that this node opens: the handshake, and the check of an answer that accepts
  // it. check_reply() returns why `peer` is refused, or remembers its data directory.
  net::Hello make_hello(NodeId peer, const PortConfig& port) const;
  std::string check_reply(NodeId peer, const net::HelloReply& reply);

  // Between these calls, peers must have the same nodes in --peers. That ends when the members
  // change, because the nodes learn of this at different times.
  void expect_voters();
  void forget_voters() { voters_.clear(); }
  // The ids of some nodes without an identity that have asked to talk to this group, but are no
  // members: they wait to be added, or have made a wrong bootstrap.
  const std::set<NodeId>& applicants() const { return applicants_; }

 private:
  bool accepts(NodeId peer, uint64_t directory_id, bool was_added) const;
  Verdict check_identity(const net::Hello& hello) const;

  const TransportConfig& config_;
  NodeFile& node_file_;
  const MemberLists& member_lists_;
  std::set<NodeId> applicants_;
  std::vector<uint64_t> voters_;  // sorted; empty: they are not compared
};

}  // namespace tally
