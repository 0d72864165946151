// RecordsServer: serves labelled records (core/records/records.h) as JSON over HTTP. It runs inside
// each node, and listens on its own port. docs/records.md describes the requests.
#pragma once

#include <cstddef>
#include <cstdint>
#include <functional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "core/limits.h"
#include "core/wire/message.h"
#include "net/http/http.h"
#include "net/redis/session_pool.h"
#include "net/system/platform.h"
#include "net/tcp/front_end.h"

namespace tally {

// Translates an HTTP request into a command or a query for the Records state machine. On success,
// returns 200 and stores the result in `text`. Otherwise, returns the HTTP status code of the
// error, and `text` says what is wrong.
int to_record_request(const HttpRequest& http, std::string& text);

class RecordsServer final : public FrontEnd {
 public:
  // This server talks to the Raft node like a client, so it needs client addresses (endpoints). All
  // addresses from this number up are reserved for it.
  static constexpr Endpoint kFirstEndpoint{uint64_t{3} << 62};

  // The callback with which this server passes a request to the Raft node in the same process.
  using SendToNode = std::function<void(Envelope&& envelope)>;

  RecordsServer(Platform& platform, const HttpConfig& http, const SessionPoolConfig& sessions,
                SendToNode send_to_node);

  // Starts listening on `address`. Returns an empty string on
  // success, and otherwise an error message.
  std::string start(const ListenAddress& address) { return http_.start(address); }

  Time deadline() const override;
  size_t submit(Time now) override;
  bool owns(Endpoint endpoint) const override { return endpoint >= kFirstEndpoint; }
  bool on_response(Endpoint to, ClientResponse&& response) override;
  size_t reply(Time now) override;

  // Changes the limits. The new timeout applies to commands that start after this call.
  void set_limits(const NodeLimits& limits) override {
    sessions_.set_limits(limits.request_timeout, limits.waiting_count_max);
  }

 private:
  void on_request(uint64_t client, const HttpRequest& http);
  void answer_query(const ClientResponse& response);
  void answer_command(const Client::Done& done);
  void refuse(uint64_t client, int code, std::string_view error);

  Platform& platform_;
  HttpServer http_;
  SessionPool sessions_;
  const NodeId node_;
  const SendToNode send_to_node_;
  // Queries that submit() must pass to the node.
  std::vector<ClientRequest> queries_;
  std::vector<std::pair<Endpoint, ClientResponse>> responses_;
};

}  // namespace tally
