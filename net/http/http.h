// A small HTTP server that runs in a node's event loop. It serves the monitoring pages
// (--metrics-listen) and the records API (--http-listen).
#pragma once

#include <cstddef>
#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <string>
#include <string_view>

#include "net/system/permission.h"
#include "net/system/platform.h"
#include "net/tcp/listener.h"
#include "net/tls/credentials.h"

namespace tally {

struct HttpConfig {
  // The maximum number of open connections. At this limit, the server closes one to make room for a
  // new client. It picks the IP address with the most connections, and from these the connection
  // that has been idle longest.
  size_t connection_count_max = 64;
  // This node's TLS certificate, or null for a server without TLS. The object must outlive the
  // server. If it is set, clients must use TLS and show their own certificate, unless
  // `allows_plain` is true.
  TlsCredentials* credentials = nullptr;
  bool allows_plain = false;  // if `credentials` is set: also accept connections without TLS
  Events kind = 0;            // kOfClient if requests may wait while the leader collects a batch
};

struct HttpRequest {
  std::string_view method;  // such as "GET"
  std::string_view path;    // such as "/metrics", as the client has sent it
  std::string_view query;   // the part of the address that follows '?'
  std::string_view body;
  // With TLS, the client's certificate determines its permission. Without TLS, there is no
  // certificate, and the client may do everything.
  Permission permission = Permission::kAdminister;
};

// Parses the first request in `bytes`. Returns 200 on success, 0 if the request is incomplete, and
// otherwise the HTTP status code of the error. The outputs are:
// - `request`: all fields except `permission`.
// - `size`: the length of the request in bytes.
// - `keep_alive`: true if the client wants to keep the connection open.
int parse_http_request(std::string_view bytes, HttpRequest& request, size_t& size,
                       bool& keep_alive);

// Handles the requests on each connection one at a time. Limits the number of connections and the
// size of each request, so that strangers cannot fill the node's memory.
class HttpServer {
 public:
  // The callback that handles an HTTP request.
  // - `client`: the id that you must pass to answer(), now or later.
  // - `request`: valid until you call answer() or return, whichever comes first.
  using Handler = std::function<void(uint64_t client, const HttpRequest& request)>;

  HttpServer(Platform& platform, const HttpConfig& config, Handler handler);
  ~HttpServer();

  // Starts listening on `address`. Returns an empty string on
  // success, and otherwise an error message.
  std::string start(const ListenAddress& address) { return listener_.start(address); }
  // Answers the request of a client. `code` is the HTTP status code, such as 200. `type` is the
  // content type of the body. Does nothing if the client has disconnected.
  void answer(uint64_t client, int code, std::string_view type, std::string_view body);

 private:
  class Client;
  void accept(std::unique_ptr<Socket> socket);

  Platform& platform_;
  const HttpConfig config_;
  const Handler handler_;
  Listener listener_;
  uint64_t next_id_ = 0;
  // The connected clients. The key is the client's number.
  std::map<uint64_t, std::unique_ptr<Client>> clients_;
};

}  // namespace tally
