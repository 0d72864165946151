// A Conversation sends one script (sim/server/connections/scripts.h) to one server, and
// compares each reply with it. It ends early if the server cannot execute a request now, which then
// needs a cause.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

#include "sim/server/connections/client_machine.h"
#include "sim/server/connections/scripts.h"

namespace tally::sim {

class Conversation {
 public:
  // `name` replaces each '~'. A pipeline sends all steps at once, which only Redis allows.
  Conversation(ClientMachine& machine, Script script, uint32_t host, std::string name,
               bool is_pipeline);

  void on_wake();
  // How many replies are still to come.
  size_t open_count() const { return connection_ ? script_.steps.size() - answered_count_ : 0; }
  // REQUIRES: open_count() > 0
  std::string open_question() const;

 private:
  struct Reply {
    std::string text;         // as the script writes it
    bool is_failure = false;  // a fault or a limit may cause it at any step
    std::string detail;       // the whole error, or the body
    int status = 0;
  };

  std::string with_name(std::string_view text) const;
  std::string request() const { return with_name(script_.steps[answered_count_].request); }
  void send_next();
  std::optional<Reply> take_next_reply();
  bool judge(const Reply& reply);
  void judge_failure(const Reply& reply);
  void judge_end();

  ClientMachine& machine_;
  Script script_;
  const std::string name_;
  std::optional<ByteConnection> connection_;
  VirtualTime sent_at_{};  // of the newest request
  size_t sent_count_ = 0;
  size_t answered_count_ = 0;
};

}  // namespace tally::sim
