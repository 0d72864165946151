// StatusClaims asks one process for the status of one group, and compares the answer with the node,
// the disk and the sockets at that instant. `tallyctl status`, /readyz and /metrics are all made
// from this answer.
#pragma once

#include <cstdint>
#include <string>
#include <tuple>

#include "sim/server/beliefs/peer_beliefs.h"

namespace tally::sim {

class StatusClaims {
 public:
  // Call this after each step of the node. A status costs as much as several steps, so
  // it is checked only if `is_thorough`, or if the node is in a new situation.
  void check(const GroupView& view, const SimTcp& tcp, const PeerBeliefs& peers, bool is_thorough);

 private:
  std::string stall_error(const GroupView& view, const net::Status& status) const;

  bool has_stepped_ = false;
  std::tuple<Raft::Role, NodeId, bool, bool, LogIndex> situation_;
  // What the node had made durable and committed after its last step, and since when.
  uint64_t durable_number_ = 0;
  LogIndex commit_index_;
  Time durable_at_;
  Time committed_at_;
  // Since when it has waited in vain for more of each.
  Time writing_since_ = kNever;
  Time committing_since_ = kNever;
};

}  // namespace tally::sim
