// The drill for "When a majority is lost for good" (docs/counter/troubleshooting.md). All nodes
// lose their power. The operator runs `tallyctl unsafe-recover` on one of them, starts it, and adds
// new nodes. This begins a new epoch, with these rules:
//
// - The command refuses while a majority runs, and changes nothing without --accept-data-loss.
// - The survivor's log lasts, also if the power fails during the command, which is then repeated.
// - The new group uses no term of the old one.
// - A former member that comes back with its data stops, commits nothing, and is not heard.
// - The new group accepts increments and new members.
#pragma once

#include "sim/server/drills/drill.h"
#include "sim/server/hosts/server_host.h"

namespace tally::sim {

// `hosts` are of the class ServerHost, and `survivor` is one of them.
// REQUIRES: the run has counters.
void run_recovery_drill(Drill& drill, const RaftHosts& hosts, const ServerHost& survivor);

}  // namespace tally::sim
