// ScriptedClient holds the conversations of sim/server/scripts.h with random servers, and compares
// each reply with the script. It sends a Redis script step by step, or as one pipeline. It leaves a
// conversation if a server says that it cannot execute a request now.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "sim/server/client_machine.h"
#include "sim/server/scripts.h"

namespace tally::sim {

class ScriptedClient {
 public:
  explicit ScriptedClient(ClientMachine& machine);

  void on_wake();
  void stop();

 private:
  struct Reply {
    std::string text;
    bool is_excuse = false;  // a fault or a limit may cause it at any step
  };

  void begin();
  std::string with_name(std::string_view text) const;
  void send_next();
  std::optional<Reply> take_next_reply();
  bool judge(const Reply& reply);

  ClientMachine& machine_;
  Duration period_;
  VirtualTime next_at_;
  std::vector<const Script*> scripts_;  // those that the servers of this run have the ports for
  uint64_t conversation_count_ = 0;
  std::optional<ByteConnection> connection_;
  Script script_{};
  size_t sent_count_ = 0;
  size_t answered_count_ = 0;
};

}  // namespace tally::sim
