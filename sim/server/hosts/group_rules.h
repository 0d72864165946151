// GroupRules checks the rules of Raft in any number of groups, from what their nodes show.
#pragma once

#include <cstddef>
#include <cstdint>
#include <map>

#include "core/node/node.h"
#include "sim/foreign/general_oracles.h"

namespace tally::sim {

class GroupRules {
 public:
  // Violations are reported to `oracles`, which must outlive this object.
  explicit GroupRules(RaftOracles& oracles) : oracles_(oracles) {}

  // Call this after each step of a running node. `group` counts from 0, and `start_count` tells the
  // processes of the node apart.
  void after_step(size_t group, const Node& node, uint64_t start_count);

 private:
  const RaftHosts no_hosts_{};
  RaftOracles& oracles_;
  std::map<size_t, GeneralOracles> groups_;
};

}  // namespace tally::sim
