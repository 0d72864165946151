// What has worked in a run, and so must work again after healing.
#pragma once

#include <optional>
#include <string>
#include <vector>

#include "sim/programs/programs.h"

namespace tally::sim {

// One request of any of these kinds must be answered.
struct Duty {
  std::vector<std::string> kinds;
  std::optional<size_t> reader;  // by this one of ClusterSetup::data_nodes, or else by any node
  bool may_turn_away = false;    // any reply will do, because only a leader may have to serve
};

// Returns true if the run has shown that this node must not turn requests away once it is healed.
bool must_serve(const Programs& programs, uint32_t node);

// Returns a duty for each kind of request and each node that has worked, but not for the last
// client. What has failed even before the first fault has no duty, and gets a remark, unless that
// was only while it warmed up.
std::vector<Duty> open_duties(Programs& programs);

}  // namespace tally::sim
