// LeaseOracle checks that a leader's lease has ended before a newer leader commits, whether or not
// a client happens to read at that moment.
//
// A lease begins when the leader appends an entry that it later commits, and lasts for half of
// raft.lease_ms. Only a handover ends it earlier (see "Leases" in ARCHITECTURE.md).
#pragma once

#include <deque>
#include <utility>

#include "core/node/node.h"
#include "sim/plan/scenario.pb.h"
#include "sim/world/event_queue.h"

namespace tally::sim {

class TallyOracles;

class LeaseOracle {
 public:
  explicit LeaseOracle(const Params& params) : length_(ms(params.raft().lease_ms()) / 2) {}

  // Call this when the node asks another to take over.
  void on_handover(const Node& node);
  // Call this after each step of a node, once `oracles` know what it has committed.
  void after_step(const Node& node, TallyOracles& oracles);

 private:
  struct Lease {
    NodeId node;
    Term term;
    VirtualTime ends_at{};
  };

  static void check_reads(const Node& node, TallyOracles& oracles);

  Duration length_;
  Lease lease_;  // of the newest leader that has committed an entry
  Term handed_over_term_;
  // The entries of the newest leader that are not committed yet, and when it has appended them.
  Term appending_term_;
  std::deque<std::pair<LogIndex, VirtualTime>> appended_;
};

}  // namespace tally::sim
