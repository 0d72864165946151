// ServerClients carries the operations of the simulated clients to the servers as bytes: with the
// class ClientNetwork that tallyctl uses, as a Redis library, or over HTTP.
#pragma once

#include <cstdint>
#include <map>
#include <memory>
#include <optional>
#include <vector>

#include "net/tcp/client_network.h"
#include "sim/raft/sim_clients.h"
#include "sim/server/connections/client_machine.h"
#include "sim/server/connections/http_client.h"
#include "sim/server/connections/redis_client.h"

namespace tally::sim {

class MessageTrace;

class ServerClients final : public ClientConnections {
 public:
  // `trace` is null if the run has no trace.
  ServerClients(const HostEnv& env, SimClients& clients, const RaftHosts& hosts,
                RaftOracles& oracles, PortOracle& ports, MessageTrace* trace);
  ~ServerClients() override;

  // The machine of the last client. It is also that of the administrator and of the monitoring.
  ClientMachine& own_machine();
  void on_wake(uint32_t client);

  void send(uint32_t client, NodeId to, ClientRequest&& request) override;
  void flush(uint32_t client) override;
  void give_up_handshakes(uint32_t client) override;
  void begin(uint32_t client, uint64_t lane, const OperationId& id,
             const ClientOperation& operation) override;
  void finish() override;

 private:
  class Programs;

  std::vector<std::unique_ptr<Programs>> programs_;  // for each client
};

}  // namespace tally::sim
