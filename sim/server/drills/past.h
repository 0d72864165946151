// The past of a run with server.past. An earlier cluster serves some operations of the workload in
// a drill, and is then lost. The run's cluster is founded from its backup, or from its first node
// after `tallyctl unsafe-recover`, and is judged like any other: the oracles inherit the old log,
// and the history begins with the old operations.
#pragma once

#include "sim/server/connections/client_machine.h"
#include "sim/server/hosts/past.h"
#include "sim/world/workload.h"

namespace tally::sim {

// Records the old operations in `workload`, and reports violations through `machine`.
Past live_past(ClientMachine& machine, Workload& workload);

}  // namespace tally::sim
