// Monitor asks the servers for /readyz and /metrics, as a monitoring system does, and looks at
// their sockets. It checks two rules:
//
// - Ready means able to answer. A server that says "ready" runs its node, is not stopping, knows a
//   leader and has applied an entry.
// - No socket leaks. Once a client or peer has gone, the server closes its end as soon as the
//   requests that are under way have timed out.
#pragma once

#include <cstdint>
#include <map>
#include <optional>
#include <vector>

#include "sim/server/client_machine.h"
#include "sim/server/http_client.h"
#include "sim/server/server_host.h"

namespace tally::sim {

class Monitor {
 public:
  Monitor(ClientMachine& machine, const Hosts& hosts);

  void on_wake();

 private:
  struct Question {
    std::optional<HttpConnection> connection;
    bool is_about_readiness = false;
    VirtualTime asked_at{};
  };

  ServerHost& host(uint32_t number) const { return static_cast<ServerHost&>(*hosts_[number]); }
  void ask(uint32_t number);
  void check_answer(uint32_t number, const HttpConnection::Response& response);
  void check_sockets();

  ClientMachine& machine_;
  const Hosts& hosts_;
  const Duration period_;
  VirtualTime next_at_{};
  uint64_t question_count_ = 0;
  std::vector<Question> questions_;  // for each host
  // The open sockets of servers whose other end has gone, and when this was first seen.
  std::map<TcpSocket, VirtualTime> abandoned_;
};

}  // namespace tally::sim
