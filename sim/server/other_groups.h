// OtherGroups checks the rules of Raft in all groups of the servers but the first, which has the
// more thorough oracles of sim/tally.
#pragma once

#include <cstddef>
#include <map>
#include <string>

#include "core/node/node.h"
#include "sim/foreign/general_oracles.h"

namespace tally::sim {

class OtherGroups {
 public:
  // Violations are reported to `oracles`. Both arguments must outlive this object.
  OtherGroups(const Hosts& hosts, Oracles& oracles) : hosts_(hosts), oracles_(oracles) {}

  // Call this after each step of a running node. `group` counts from 0.
  void after_step(const Host& host, size_t group, const Node& node);
  // See Cluster::other_groups_lag().
  std::string lag() const;

 private:
  const Hosts& hosts_;
  Oracles& oracles_;
  std::map<size_t, GeneralOracles> groups_;
};

}  // namespace tally::sim
