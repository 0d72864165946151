// `tallyctl watch`: shows the state of a cluster once per second, until it is interrupted.
#pragma once

#include "tools/tallyctl/cluster.h"

namespace tally::tools {

// Shows the state of the cluster: full-screen on a terminal, and otherwise line by line.
//
// Returns only if the output cannot be written, or if a flag such as --peers is wrong at the start.
int watch_command(const ClusterFlags& flags, Cluster cluster);

}  // namespace tally::tools
