// A drill in which an operator founds a cluster, and then does something that could give it a
// second history (net/identity/README.md). A supervisor restarts the servers that exit.
#pragma once

#include <cstdint>

#include "sim/server/connections/client_machine.h"

namespace tally::sim {

// `number` tells the drills of a run apart.
void run_history_drill(ClientMachine& machine, uint64_t number);

}  // namespace tally::sim
