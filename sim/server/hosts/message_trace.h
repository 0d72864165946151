// MessageTrace writes the messages of a run at the server level into its trace. The network carries
// only bytes, so a message is seen when it is sent and again when it is received, and this class
// finds out which two belong together.
#pragma once

#include <cstdint>
#include <deque>
#include <map>
#include <optional>
#include <string>
#include <utility>

#include "core/node/node.h"
#include "sim/raft/raft_host.h"

namespace tally::sim {

class MessageTrace {
 public:
  explicit MessageTrace(const HostEnv& env) : env_(env) {}

  void on_client_send(uint32_t client, NodeId to, const ClientRequest& request);
  void on_client_receive(const Packet& packet);
  void on_node_send(const RaftHost& host, const Envelope& envelope);
  void on_node_receive(const RaftHost& host, const Envelope& envelope);
  // Writes a line for each command of the counters or records that `node` is the first to commit.
  void on_node_step(size_t group, const Node& node);

 private:
  struct InFlight {
    Endpoint from;
    std::string key;
    VirtualTime sent_at;
  };

  std::string key_of(const Packet& packet) const;
  void send(const Packet& packet);
  std::optional<InFlight> receive(const Packet& packet, bool knows_sender);

  const HostEnv env_;
  std::map<Endpoint, std::deque<InFlight>> in_flight_;  // by receiver
  // A server numbers its clients itself. For a host and such a number: the simulated client.
  std::map<std::pair<uint32_t, Endpoint>, Endpoint> clients_;
  std::map<size_t, LogIndex> committed_;  // by group
};

}  // namespace tally::sim
