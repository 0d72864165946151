// `tallyctl rebalance` spreads the leaders of all groups over the nodes, because a leader has more
// work than a follower.
#pragma once

#include "tools/tallyctl/cluster.h"

namespace tally::tools {

// Spreads the leaders more evenly, prints how many groups each node leads, and returns the exit
// code of tallyctl. --timeout-ms applies to each group separately.
int rebalance_command(const ClusterFlags& flags, const Cluster& cluster);

}  // namespace tally::tools
