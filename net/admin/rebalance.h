// `tallyctl rebalance` spreads the leaders of all groups over the nodes, because a leader has more
// work than a follower.
#pragma once

#include "net/admin/cluster.h"

namespace tally::tools {

// Spreads the leaders of the Raft groups more evenly over the nodes, and prints the result. Returns
// the exit code. --timeout-ms applies per group.
int rebalance_command(const ClusterFlags& flags, const Cluster& cluster);

}  // namespace tally::tools
