// RecordsServer: serves labelled records (core/records/records.h) as JSON over HTTP. It runs inside
// each node, and listens on its own port. net/records/README.md describes the requests.
//
// A write with If-Match or If-None-Match takes two steps. The server reads the record and judges
// the conditions. Then it writes, on the condition that the record still has the version that was
// read. If that is refused, it begins again.
#pragma once

#include <cstddef>
#include <cstdint>
#include <functional>
#include <map>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "core/limits.h"
#include "core/wire/message.h"
#include "net/http/http.h"
#include "net/records/call.h"
#include "net/redis/session_pool.h"
#include "net/system/platform.h"
#include "net/tcp/front_end.h"

namespace tally {

class RecordsServer final : public FrontEnd {
 public:
  // This server talks to the Raft node like a client, so it needs client addresses (endpoints). All
  // addresses from this number up are reserved for it.
  static constexpr Endpoint kFirstEndpoint{uint64_t{3} << 62};

  // The callback with which this server passes a request to the Raft node in the same process.
  using SendToNode = std::function<void(Envelope&& envelope)>;
  // Guesses from the state of this node whether a command "put" would create its record.
  using SeemsToCreate = std::function<bool(std::string_view put)>;

  RecordsServer(Platform& platform, const HttpConfig& http, const SessionPoolConfig& sessions,
                SendToNode send_to_node, SeemsToCreate seems_to_create);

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
  void stop(Time now) override;
  bool has_stopped() const override { return !http_.has_connections(); }
  const HttpServer& http() const { return http_; }

 private:
  // A request that has no answer yet.
  struct Job {
    RecordCall call;
    // For a write with preconditions: the version that was read last, how often a write was
    // refused, and why the last one was.
    uint64_t read_version = 0;
    size_t refusal_count = 0;
    std::string refusal = {};
    bool guesses = false;  // the version of `call` is not the client's (see put())
  };

  void on_request(uint64_t client, const HttpRequest& http);
  void ask(uint64_t client, std::string query);
  void write(uint64_t client, const RecordCall& call);
  void put(uint64_t client, Job& job, bool creates);
  void on_query_done(const ClientResponse& response);
  void write_if_allowed(uint64_t client, Job& job, uint64_t version);
  void on_write_done(const Client::Done& done);
  void finish(uint64_t client, const HttpResponse& response);

  Platform& platform_;
  HttpServer http_;
  SessionPool sessions_;
  const NodeId node_;
  const SendToNode send_to_node_;
  const SeemsToCreate seems_to_create_;
  const Duration stop_begins_commands_for_;
  Time begins_until_ = kNever;    // from this time on, a new request could lose its answer
  std::map<uint64_t, Job> jobs_;  // the key is the client's number at `http_`
  // Queries that submit() must pass to the node.
  std::vector<ClientRequest> queries_;
  std::vector<std::pair<Endpoint, ClientResponse>> responses_;
};

}  // namespace tally
