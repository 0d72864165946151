// The past of a run with server.past. An earlier cluster serves some operations of the workload in
// a drill, and is then lost. The run's cluster is founded from its backup, or from its first node
// after `tallyctl unsafe-recover`, and is judged like any other: the oracles inherit the old log,
// and the history begins with the old operations.
#pragma once

#include <string>
#include <vector>

#include "core/raft/members.h"
#include "core/wire/entry.h"
#include "sim/server/client_machine.h"
#include "sim/world/sim_disk.h"
#include "sim/world/workload.h"

namespace tally::sim {

struct Past {
  // For each group: all entries on which the new cluster builds. Empty if there is no past.
  std::vector<std::vector<Entry>> logs;
  // What is left of the old cluster: the file for --restore, or the disk of n1.
  std::string backup;
  SimDisk::Files survivor;
  std::vector<Member> founders;  // of the old cluster, if n1 has survived
};

// Records the old operations in `workload`, and reports violations through `machine`.
Past live_past(ClientMachine& machine, Workload& workload);

}  // namespace tally::sim
