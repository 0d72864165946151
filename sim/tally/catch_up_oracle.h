// CatchUpOracle checks that one snapshot is enough: a leader does not delete entries that a
// follower lacks, if that follower has got a snapshot from it, and keeps answering.
#pragma once

#include <map>

#include "core/node/node.h"

namespace tally::sim {

class RaftOracles;

class CatchUpOracle {
 public:
  void after_step(const Node& node, RaftOracles& oracles);

 private:
  // What a leader's last step has left.
  struct Leader {
    Term term;
    LogIndex base;
    // The followers that have needed a snapshot. Each has its match index, or 0 while it gets the
    // snapshot or seems to be down.
    std::map<NodeId, LogIndex> followers;
  };

  std::map<NodeId, Leader> leaders_;
};

}  // namespace tally::sim
