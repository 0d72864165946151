// `tallyctl watch`: shows the state of a cluster once per second, until it is interrupted.
#pragma once

#include "net/admin/cluster.h"

namespace tally::tools {

// Implements `tallyctl watch`, a live view of the cluster, like `top`. Without a terminal, it
// prints plain lines. Runs forever, unless a flag is wrong or the output cannot be written.
int watch_command(const ClusterFlags& flags, Cluster cluster);

}  // namespace tally::tools
