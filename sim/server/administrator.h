// Administrator is the person who runs the simulated servers. It sends them signals and commands,
// and makes the mistakes of the fault kinds that only the server level has. It checks that these
// mistakes never mix up two clusters.
#pragma once

#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "net/tcp/client_network.h"
#include "sim/server/client_machine.h"
#include "sim/server/outsider.h"
#include "sim/server/server_host.h"

namespace tally::sim {

class Administrator final : private ClientNetworkOwner {
 public:
  Administrator(ClientMachine& machine, const Hosts& hosts);

  void on_wake();
  void send_command(const Host& host, const net::NetMessage& command);

  // See the functions with these names in the class Cluster.
  bool begin_fault(const Fault& fault, ServerHost& host);
  void step_fault(const Fault& fault, ServerHost& host, uint64_t step);
  void end_fault(const Fault& fault, ServerHost& host);

 private:
  // The servers that one fault has started by mistake.
  struct Mistake {
    const Fault* fault;
    ServerHost* host;
    VirtualTime begun_at;
    std::vector<std::unique_ptr<Outsider>> outsiders;
    // For SECOND_BOOTSTRAP: nothing has kept the host from telling them that it has a cluster.
    bool could_be_told = true;
  };

  void on_response(NodeId /*from*/, const ClientResponse& /*response*/) override {}
  void on_node_broken(NodeId /*node*/, const std::string& /*why*/, bool /*arrived*/) override {}
  void on_node_message(NodeId from, const net::NetMessage& message) override;

  bool take_address(const Fault& fault, const Host& host, std::optional<uint32_t> machine);
  bool start_foreign_node(const Fault& fault, ServerHost& host);
  bool bootstrap_again(const Fault& fault, ServerHost& host);
  void announce_move(const ServerHost& moved);
  void check(Mistake& mistake);

  ClientMachine& machine_;
  const Hosts& hosts_;
  SimTcp& tcp_;
  SimPlatform platform_;
  ClientNetwork network_;
  // For each host: the fault that has taken its first IP address away, or null.
  std::vector<const Fault*> address_faults_;
  std::vector<uint32_t> descriptor_fault_counts_;  // for each host
  std::optional<Mistake> mistake_;
  uint64_t process_count_ = 1;
};

}  // namespace tally::sim
