// IdleTimeOracle checks that log time passes while nobody writes: a leader that can append entries
// does so when a lifetime ends, and at least once in each election timeout before that.
#pragma once

#include <map>

#include "core/node/node.h"

namespace tally::sim {

class Oracles;

class IdleTimeOracle {
 public:
  void after_step(const Node& node, Oracles& oracles);

 private:
  // The leaders that were late in their last step, each with its last entry. The obstacle, such as
  // a full disk, may have gone only in that step. So the next one decides.
  std::map<NodeId, LogIndex> late_;
};

}  // namespace tally::sim
