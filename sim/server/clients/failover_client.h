// FailoverClient does what go-redis does. Its callers increment at the master. When another master
// is announced, it drops their connections, and repeats all that had no answer. It runs only where
// all changes are planned, and then no increment may count twice.
#pragma once

#include <array>
#include <optional>

#include "sim/server/connections/client_machine.h"
#include "sim/server/models/redis_model.h"

namespace tally::sim {

class FailoverClient {
 public:
  explicit FailoverClient(ClientMachine& machine) : machine_(machine) {}
  void on_wake();

 private:
  // Each has a counter of its own.
  struct Caller {
    size_t pipeline = 1;
    std::optional<ByteConnection> connection{};
    size_t open_count = 0;
    int64_t count = 0;
    int64_t unknown_count = 0;  // no library repeats after this error
    VirtualTime sent_at{};
    VirtualTime due_at{};
  };

  void connect(std::optional<ByteConnection>& connection, uint32_t host);
  void follow_sentinel();
  void switch_to(std::string_view host);
  void receive(Caller& caller);
  void send(Caller& caller);
  Duration pause() const { return ms(machine_.env().params.raft().election_timeout_ms()) / 20; }

  ClientMachine& machine_;
  std::optional<ByteConnection> sentinel_;
  uint32_t sentinel_count_ = 0;
  bool is_asking_ = false;
  VirtualTime ask_at_{};
  std::array<Caller, 2> callers_{Caller{1}, Caller{24}};
};

}  // namespace tally::sim
