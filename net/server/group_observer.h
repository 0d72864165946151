// GroupObserver: watches the nodes in a server. The oracles of the simulator see them through it.
#pragma once

#include <cstddef>

#include "core/node/node.h"
#include "storage/wal.h"

namespace tally {

// `group` is the position of the group in the server's options.
class GroupObserver {
 public:
  virtual ~GroupObserver() = default;
  // Called just before the log and the node are created. May change their configurations.
  virtual void configure(size_t group, NodeConfig& node, WalConfig& wal) = 0;
  // Called after Node::start(), even if it has failed. `node` lives as long as the server.
  virtual void on_start(size_t group, const Node& node) = 0;
  // Called before Node::receive().
  virtual void on_receive(size_t group, const Envelope& envelope) = 0;
  // Called when `peer` has accepted a handshake, even before on_start().
  virtual void on_reached(size_t /*group*/, NodeId /*peer*/) {}
  // Called before Node::report_gone().
  virtual void on_gone(size_t group, NodeId peer) = 0;
  // Called for each message that the node sends.
  virtual void on_send(size_t group, const Envelope& envelope) = 0;
  // Called after Node::wake().
  virtual void on_step(size_t group) = 0;
};

}  // namespace tally
