// A small HTTP server that runs in a node's event loop. It serves the monitoring pages
// (--metrics-listen) and the records API (--http-listen).
#pragma once

#include <cstddef>
#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <string>

#include "net/http/message.h"
#include "net/system/platform.h"
#include "net/system/thresholds.h"
#include "net/tcp/listener.h"
#include "net/tls/credentials.h"

namespace tally {

struct HttpConfig {
  // The maximum number of open connections. At this limit, the server closes one to make room for a
  // new client. It picks the IP address with the most connections, and from these the connection
  // that has been idle longest. If all of these wait for answers, the new client is refused.
  size_t connection_count_max = 64;
  size_t address_connection_count_max = 0;  // 0: no limit
  // This node's TLS certificate, or null for a server without TLS. The object must outlive the
  // server. If it is set, clients must use TLS and show their own certificate, unless
  // `allows_plain` is true.
  TlsCredentials* credentials = nullptr;
  bool allows_plain = false;  // if `credentials` is set: also accept connections without TLS
  // Not empty: the server listens at this loopback address, and without TLS refuses the requests of
  // other web sites (core/same_site.h).
  std::string loopback_address = {};
  Events kind = 0;  // kOfClient if requests may wait while the leader collects a batch
  Thresholds thresholds = {};
};

// Handles the requests on each connection one at a time. Limits the number of connections and the
// size of each request, so that strangers cannot fill the node's memory.
class HttpServer {
 public:
  // Handles a request. Pass `client` to answer(), now or later.
  using Handler = std::function<void(uint64_t client, const HttpRequest& request)>;

  HttpServer(Platform& platform, const HttpConfig& config, Handler handler);
  ~HttpServer();

  // Starts listening on `address`. Returns an empty string on
  // success, and otherwise an error message.
  std::string start(const ListenAddress& address) { return listener_.start(address); }
  // Answers the request of a client. Does nothing if the client has disconnected.
  void answer(uint64_t client, const HttpResponse& response);
  // Accepts no more connections, and closes each as soon as it has no request left. A request of
  // which only a part has arrived gets Thresholds::stop_begins_commands_for.
  void stop();
  size_t connection_count() const { return clients_.size(); }
  size_t connection_count_max() const { return config_.connection_count_max; }
  // The most connections that one address has.
  size_t largest_share() const;
  bool has_connections() const { return !clients_.empty(); }

 private:
  class Client;
  std::map<Origin, size_t> counts_by_origin() const;
  bool make_room();
  void accept(std::unique_ptr<Socket> socket);

  Platform& platform_;
  const HttpConfig config_;
  const Handler handler_;
  Listener listener_;
  uint64_t next_id_ = 0;
  bool is_stopping_ = false;
  // The connected clients. The key is the client's number.
  std::map<uint64_t, std::unique_ptr<Client>> clients_;
};

}  // namespace tally
