// Monitor asks the servers for /readyz and /metrics, as a monitoring system does, and looks at
// their sockets. StatusModel judges the metrics, and it checks two more rules:
//
// - Ready means able to answer. A server that says "ready" runs its node, is not stopping, knows a
//   leader, has applied an entry, is not far behind, and has room on its disk.
// - No socket leaks. Once a client or peer has gone, the server closes its end as soon as the
//   requests that are under way have timed out.
#pragma once

#include <cstdint>
#include <map>
#include <optional>
#include <vector>

#include "sim/server/connections/client_machine.h"
#include "sim/server/connections/http_client.h"
#include "sim/server/hosts/server_host.h"
#include "sim/server/models/status_model.h"

namespace tally::sim {

class Monitor {
 public:
  Monitor(ClientMachine& machine, const RaftHosts& hosts);

  void on_wake();

 private:
  struct Question {
    std::optional<HttpConnection> connection;
    std::optional<StatusModel> metrics;  // empty: it is about readiness
    VirtualTime asked_at{};
  };

  ServerHost& host(uint32_t number) const { return static_cast<ServerHost&>(*hosts_[number]); }
  void ask(uint32_t number);
  void check_answer(uint32_t number, const HttpConnection::Response& response);
  void check_sockets();

  ClientMachine& machine_;
  const RaftHosts& hosts_;
  const Duration period_;
  VirtualTime next_at_{};
  uint64_t question_count_ = 0;
  std::vector<Question> questions_;  // for each host
  // The open sockets of servers whose other end has gone, and when this was first seen.
  std::map<TcpSocket, VirtualTime> abandoned_;
};

}  // namespace tally::sim
