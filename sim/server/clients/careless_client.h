// CarelessClient does to the simulated servers what broken programs do: it talks to the wrong port,
// stays silent, opens too many connections, and does not read its replies. The other clients must
// not suffer from this. It also checks that a server keeps no more unread replies than its limit.
#pragma once

#include <cstdint>
#include <deque>
#include <optional>

#include "sim/server/connections/client_machine.h"

namespace tally::sim {

class CarelessClient {
 public:
  explicit CarelessClient(ClientMachine& machine);

  void on_wake();
  // Closes all connections, and opens no more.
  void stop();

 private:
  void act(uint64_t bits);
  size_t replies_allowed() const;
  void continue_flood();

  ClientMachine& machine_;
  Duration period_;
  VirtualTime next_at_;
  uint64_t act_count_ = 0;
  std::deque<ByteConnection> connections_;  // stay open until the next act

  // Once in a run, this connection sends many commands before it reads the first reply.
  std::optional<ByteConnection> flood_;
  bool has_flooded_ = false;
  size_t flood_reply_bytes_ = 0;
};

}  // namespace tally::sim
