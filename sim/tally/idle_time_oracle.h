// IdleTimeOracle checks that log time passes while nobody writes: a leader that can append entries
// does so when a lifetime ends, and before that at least once in each election timeout, or in
// three times its longest commit.
#pragma once

#include <map>

#include "core/node/node.h"

namespace tally::sim {

class RaftOracles;

class IdleTimeOracle {
 public:
  void after_step(const Node& node, RaftOracles& oracles);

 private:
  // The leaders that were late in their last step, each with its last entry. The obstacle, such as
  // a full disk, may have gone only in that step. So the next one decides.
  std::map<NodeId, LogIndex> late_;
  // For how long each leader has had entries to apply without a break.
  struct Work {
    LogTime since = kEndOfLogTime;
    uint64_t longest_ns = 0;
  };
  std::map<NodeId, Work> work_;
};

}  // namespace tally::sim
