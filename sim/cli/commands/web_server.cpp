#include "sim/cli/commands/web_server.h"

#include <arpa/inet.h>
#include <event2/buffer.h>
#include <event2/event.h>
#include <event2/http.h>
#include <fmt/format.h>
#include <fmt/ranges.h>
#include <sys/socket.h>
#include <unistd.h>

#include <array>
#include <cerrno>
#include <csignal>
#include <cstring>
#include <memory>
#include <numeric>
#include <string_view>

#include "core/same_site.h"

namespace tally::tools {
namespace {

constexpr const char* kLoopback = "127.0.0.1";
constexpr int kHeaderBytesMax = 64 * 1024;
constexpr int kBodyBytesMax = 16 * 1024 * 1024;
constexpr int kTimeoutSeconds = 30;

struct Server {
  uint16_t port = 0;
  std::string root;  // "/" and the token
  const std::function<WebResponse(const WebRequest&)>& answer;
};

std::string header(evhttp_request* request, const char* name) {
  const char* value = evhttp_find_header(evhttp_request_get_input_headers(request), name);
  return value == nullptr ? "" : value;
}

// Returns why this request is refused, or an empty string if it is answered.
std::string refusal(const Server& server, evhttp_request* request) {
  const std::string origin = header(request, "Origin");
  std::string error = foreign_site_error(header(request, "Host"), origin,
                                         fmt::format("{}:{}", kLoopback, server.port));
  if (!error.empty()) return error;
  const std::string_view path = evhttp_request_get_uri(request);
  // The time of this comparison does not tell how much of the token was right.
  if (path.size() < server.root.size() ||
      std::inner_product(server.root.begin(), server.root.end(), path.begin(), 0, std::bit_or(),
                         std::bit_xor()) != 0) {
    return "This address is from another start of the debugger, whose runs are gone. Open the "
           "address that it has printed now.";
  }
  // Only a GET request may lack the header Origin, because browsers omit it when a page sends a GET
  // request to its own server.
  const bool is_post = evhttp_request_get_command(request) == EVHTTP_REQ_POST;
  if (is_post && origin.empty()) return "Only the page of the debugger itself can change a run.";
  if (is_post && !header(request, "Content-Type").starts_with("application/json")) {
    return "The body of a POST request must have the type application/json.";
  }
  return {};
}

void on_request(evhttp_request* request, void* context) {
  const Server& server = *static_cast<const Server*>(context);
  WebResponse answer{.code = 403, .type = "text/plain; charset=utf-8"};
  answer.body = refusal(server, request);
  if (answer.body.empty()) {
    evbuffer* input = evhttp_request_get_input_buffer(request);
    std::string body(evbuffer_get_length(input), '\0');
    evbuffer_remove(input, body.data(), body.size());
    answer = server.answer({evhttp_request_get_command(request) == EVHTTP_REQ_POST,
                            evhttp_request_get_uri(request) + server.root.size(), std::move(body)});
  }
  evkeyvalq* headers = evhttp_request_get_output_headers(request);
  evhttp_add_header(headers, "Content-Type", answer.type.c_str());
  // Do not let other websites embed the debugger or read its answers.
  evhttp_add_header(headers, "Content-Security-Policy", "frame-ancestors 'none'");
  evhttp_add_header(headers, "Cross-Origin-Resource-Policy", "same-origin");
  evhttp_add_header(headers, "X-Content-Type-Options", "nosniff");
  evhttp_add_header(headers, "Referrer-Policy", "same-origin");
  if (!answer.location.empty())
    evhttp_add_header(headers, "Location", (server.root + answer.location).c_str());
  if (!answer.file_name.empty()) {
    const std::string saved = fmt::format("attachment; filename=\"{}\"", answer.file_name);
    evhttp_add_header(headers, "Content-Disposition", saved.c_str());
  }
  evbuffer_add(evhttp_request_get_output_buffer(request), answer.body.data(), answer.body.size());
  evhttp_send_reply(request, answer.code, nullptr, nullptr);
}

}  // namespace

std::string serve(uint16_t port, const std::function<void(const std::string& address)>& on_start,
                  const std::function<WebResponse(const WebRequest&)>& answer) {
  // Ignore SIGPIPE, which would end the process if a browser closed its connection too early.
  std::signal(SIGPIPE, SIG_IGN);
  const std::unique_ptr<event_base, decltype(&event_base_free)> base(event_base_new(),
                                                                     event_base_free);
  if (base == nullptr) return fmt::format("cannot wait for connections: {}", std::strerror(errno));
  const std::unique_ptr<evhttp, decltype(&evhttp_free)> http(evhttp_new(base.get()), evhttp_free);
  evhttp_set_allowed_methods(http.get(), EVHTTP_REQ_GET | EVHTTP_REQ_POST);
  evhttp_set_max_headers_size(http.get(), kHeaderBytesMax);
  evhttp_set_max_body_size(http.get(), kBodyBytesMax);
  evhttp_set_timeout(http.get(), kTimeoutSeconds);
  evhttp_bound_socket* bound = evhttp_bind_socket_with_handle(http.get(), kLoopback, port);
  if (bound == nullptr) {
    return fmt::format("cannot listen on port {}: {}; choose another one with --port", port,
                       std::strerror(errno));
  }
  sockaddr_in address{};
  socklen_t size = sizeof address;
  getsockname(evhttp_bound_socket_get_fd(bound), reinterpret_cast<sockaddr*>(&address), &size);
  std::array<uint8_t, 16> token{};
  if (getentropy(token.data(), token.size()) != 0)
    return fmt::format("cannot get random numbers: {}", std::strerror(errno));
  Server server{ntohs(address.sin_port), fmt::format("/{:02x}", fmt::join(token, "")), answer};
  evhttp_set_gencb(http.get(), on_request, &server);
  on_start(fmt::format("http://{}:{}{}/", kLoopback, server.port, server.root));
  event_base_dispatch(base.get());
  return {};
}

}  // namespace tally::tools
