// `tallyctl watch`: shows the state of a cluster once per second, until it is interrupted.
#pragma once

#include "tools/tallyctl/cluster.h"

namespace tally::tools {

// Shows the state of the cluster until the user interrupts the program. On a terminal, the display
// fills the screen. In a file or a pipe, it is one line per second, plus one for each event such as
// an election.
//
// Returns only if the output cannot be written, or if a flag such as --peers or --cluster turns out
// to be wrong at the start.
int watch_command(const ClusterFlags& flags, Cluster cluster);

}  // namespace tally::tools
