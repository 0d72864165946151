// Outsider is a server that does not belong to the simulated cluster, but may have the same
// cluster name and authority. It runs on a client's machine, with a disk of its own on which
// nothing fails.
#pragma once

#include <cstdint>
#include <memory>
#include <utility>
#include <vector>

#include "net/server/group_observer.h"
#include "net/server/server.h"
#include "sim/server/connections/client_machine.h"
#include "sim/server/platform/sim_tls.h"

namespace tally::sim {

class Outsider final : private GroupObserver, private SimDiskHost {
 public:
  // Starts the node `id` with --bootstrap. It listens at `port`. `process` tells the outsiders of a
  // run apart.
  Outsider(ClientMachine& machine, uint64_t process, NodeId id, uint16_t port,
           std::vector<PeerAddress> peers, CertificateIssuer issuer = {});
  ~Outsider() override { disk_.detach_client(); }

  void on_wake();
  bool has_led() const { return has_led_; }
  // Returns true if a client has had a command executed here.
  bool has_executed_command() const { return has_executed_command_; }

 private:
  void configure(size_t /*group*/, NodeConfig& /*node*/, WalConfig& wal) override;
  void on_start(size_t /*group*/, const Node& node) override { node_ = &node; }
  void on_receive(size_t /*group*/, const Envelope& /*envelope*/) override {}
  void on_gone(size_t /*group*/, NodeId /*peer*/) override {}
  void on_send(size_t /*group*/, const Envelope& /*envelope*/) override {}
  void on_step(size_t /*group*/) override;

  void disk_schedule(uint64_t op_id, Duration /*delay*/) override { disk_calls_.push_back(op_id); }
  uint64_t disk_draw(uint64_t, uint64_t, uint64_t, uint64_t) override { return 0; }
  void disk_point(DiskPoint /*point*/, std::string_view /*file*/) override {}
  void disk_synced(std::string_view, uint64_t, std::string_view) override {}

  ClientMachine& machine_;
  SimDisk disk_;
  std::vector<uint64_t> disk_calls_;
  const std::unique_ptr<StateMachine> state_machine_;
  std::unique_ptr<SimPlatform> platform_;
  std::unique_ptr<Server> server_;  // null once it has ended
  const Node* node_ = nullptr;
  bool has_led_ = false;
  bool has_executed_command_ = false;
};

}  // namespace tally::sim
