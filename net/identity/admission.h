// Admission: decides which peers and clients may talk to one group of this node
// (net/identity/README.md, rules 1 and 2). Its answers are codes, which
// net/identity/refusal_text.h explains to people.
#pragma once

#include <cstdint>
#include <string>
#include <utility>
#include <vector>

#include "core/raft/member_lists.h"
#include "net/identity/node_file.h"

namespace tally {

class Admission {
 public:
  // `file` and `lists` must outlive this object. `kind` says what the group stores.
  Admission(std::string kind, NodeFile& file, const MemberLists& lists)
      : kind_(std::move(kind)), file_(file), lists_(lists) {}

  // These two check a call, and the answer to a call of this node. They remember the data directory
  // of a peer that they accept.
  net::Refusal check(const net::Hello& hello);
  bool check_reply(NodeId peer, const net::HelloReply& reply);
  // Returns the handshake for `peer`, without what the port must add.
  net::Hello make_hello(NodeId peer) const;

  // Returns true if the caller is of no other cluster, and claims a change of the members that this
  // node has missed.
  bool is_ahead(const net::Hello& hello) const;

 private:
  bool accepts(NodeId peer, uint64_t directory_id, bool was_added) const;
  bool is_foreign(const net::Hello& hello) const;
  std::vector<uint64_t> unchanged_voters() const;

  const std::string kind_;
  NodeFile& file_;
  const MemberLists& lists_;
};

}  // namespace tally
