// ScriptedClient holds the conversations of sim/server/connections/scripts.h with random
// servers, one after the other.
#pragma once

#include <cstdint>
#include <optional>
#include <vector>

#include "sim/server/connections/conversation.h"

namespace tally::sim {

class ScriptedClient {
 public:
  explicit ScriptedClient(ClientMachine& machine);

  void on_wake();
  void stop();

 private:
  void begin();

  ClientMachine& machine_;
  Duration period_;
  VirtualTime next_at_;
  std::vector<const Script*> scripts_;  // those that the servers of this run have the ports for
  uint64_t conversation_count_ = 0;
  std::optional<Conversation> conversation_;
};

}  // namespace tally::sim
