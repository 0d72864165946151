// HandoverOracle checks one group in one process: a leader that gets SIGTERM asks a voter to take
// over before it exits. It need not if no voter has lately shown that it can, and it may give up
// after an election timeout. All times are those of the server's clock.
#pragma once

#include <cstddef>
#include <map>
#include <optional>

#include "core/node/node.h"
#include "sim/raft/raft_oracles.h"

namespace tally::sim {

class HandoverOracle {
 public:
  void on_receive(const Envelope& envelope);
  // The address of `peer` refuses connections.
  void on_gone(NodeId peer, Time now);
  void on_send(const Envelope& envelope);
  void after_step(const Raft& raft);
  void on_stop(const Node& node, Time now);
  // Call this when the process has ended without an error. `group` counts from 0.
  void judge_exit(NodeId id, size_t group, Time now, RaftOracles& oracles) const;

 private:
  struct Debt {
    NodeId successor;
    Time until;
  };

  std::map<NodeId, AppendReply> last_replies_;
  std::map<NodeId, Time> gone_at_;
  std::optional<Debt> debt_;
};

}  // namespace tally::sim
