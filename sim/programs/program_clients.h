// The two ways in which clients use real servers.
#pragma once

#include <cstdint>
#include <memory>

#include "sim/programs/programs.h"
#include "sim/world/run.h"
#include "sim/world/sim_clients.h"

namespace tally::sim {

class ProgramClients : public ClientConnections {
 public:
  // See Cluster::wake_client() and Cluster::finish().
  virtual void wake(uint32_t client) = 0;
  virtual void judge(RunResult& /*result*/) {}

  // Nobody speaks Tally's own protocol.
  void send(uint32_t /*client*/, NodeId /*to*/, ClientRequest&& /*request*/) final {}
  void flush(uint32_t /*client*/) final {}
  void give_up_handshakes(uint32_t /*client*/) final {}
};

// The simulator chooses and times the operations, and a Driver executes them. After the faults, one
// more client reads every key and sends a command, until each has an answer.
std::unique_ptr<ProgramClients> make_driven_clients(Programs& programs, SimClients& clients,
                                                    Workload& workload);
// Each client runs once, and does what it likes. Its input ends with the faults, and it must then
// exit with 0. If there is a model, the output of all clients together is a history.
std::unique_ptr<ProgramClients> make_free_clients(Programs& programs, SimClients& clients);

}  // namespace tally::sim
