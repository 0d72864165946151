// IdentityAgreement: how the nodes of a group agree on its identity, a number that tells it from
// every other group with the same names. Nobody configures the number, and it never changes.
//
// The identity is kept beside the log, in the file NODE. So it needs only a quorum of nodes that
// know identities, and a node knows it before it has read its log. The nodes choose it with
// single-decree Paxos, whose ballots are the terms of Raft:
// 1. Every node tells its peers its term and its durable record. It accepts no proposal of an
//    earlier term afterwards.
// 2. When a quorum has reported the leader's term, the leader proposes the value of the newest
//    proposal among them, or else a fresh one.
// 3. When a quorum has stored the same proposal, its value is settled. Only a settled value is
//    shown to clients, or used to refuse a peer.
//
// This class does no I/O.
#pragma once

#include <cstdint>
#include <map>

#include "core/raft/members.h"
#include "core/types.h"

namespace tally {

struct IdentityRecord {
  uint64_t value = 0;  // 0: no proposal was accepted yet
  Term term = {};      // the term of the leader that has proposed `value`
  bool is_settled = false;

  friend bool operator==(const IdentityRecord&, const IdentityRecord&) = default;
};

// What a node says about itself. Both parts must be durable, and no other record may be on its way
// to the disk.
struct IdentityReport {
  IdentityRecord record = {};
  Term term = {};

  friend bool operator==(const IdentityReport&, const IdentityReport&) = default;
};

class IdentityAgreement {
 public:
  void on_report(NodeId peer, const IdentityReport& report) { reports_[peer] = report; }

  struct Self {
    NodeId id;
    IdentityReport report;
    bool is_leader = false;
    uint64_t fresh_value = 0;  // what to propose if nobody has a value; not 0
  };
  // Returns the record that this node must store next. It may be the one that it has.
  IdentityRecord next_record(const Self& self, const Members& members) const;

 private:
  std::map<NodeId, IdentityReport> reports_;  // the newest report of each peer
};

}  // namespace tally
