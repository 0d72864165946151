#include "net/http/http.h"

#include <fmt/format.h>

#include <algorithm>
#include <cctype>
#include <charconv>
#include <system_error>
#include <utility>

#include "net/tcp/stream.h"

namespace tally {
namespace {

constexpr size_t kHeadBytesMax = 8192;
constexpr size_t kBodyBytesMax = size_t{64} << 10;
constexpr size_t kReadBytes = size_t{16} << 10;
constexpr std::string_view kPlainText = "text/plain; charset=utf-8";

std::string_view reason_phrase(int code) {
  switch (code) {
    case 200: return "OK";
    case 400: return "Bad Request";
    case 403: return "Forbidden";
    case 404: return "Not Found";
    case 405: return "Method Not Allowed";
    case 409: return "Conflict";
    case 411: return "Length Required";
    case 413: return "Content Too Large";
    case 431: return "Request Header Fields Too Large";
    case 503: return "Service Unavailable";
    case 504: return "Gateway Timeout";
    default: return "Error";
  }
}

}  // namespace

int parse_http_request(std::string_view bytes, HttpRequest& request, size_t& size,
                       bool& keep_alive) {
  size = bytes.size();
  const size_t head_size = bytes.find("\r\n\r\n");
  if (head_size > kHeadBytesMax) return bytes.size() > kHeadBytesMax ? 431 : 0;
  std::string_view head = bytes.substr(0, head_size);
  const std::string_view line = head.substr(0, head.find("\r\n"));
  head.remove_prefix(line.size());
  const size_t target_begin = line.find(' ') + 1;
  const size_t target_end = line.rfind(' ');
  if (target_begin == 0 || target_end <= target_begin) return 400;
  const std::string_view target = line.substr(target_begin, target_end - target_begin);
  const size_t path_size = std::min(target.find('?'), target.size());
  request.method = line.substr(0, target_begin - 1);
  request.path = target.substr(0, path_size);
  request.query = target.substr(std::min(path_size + 1, target.size()));
  keep_alive = line.ends_with(" HTTP/1.1");

  size_t body_size = 0;
  bool has_body_size = false;
  while (!head.empty()) {
    head.remove_prefix(2);
    std::string field(head.substr(0, head.find("\r\n")));
    head.remove_prefix(field.size());
    std::transform(field.begin(), field.end(), field.begin(),
                   [](unsigned char c) { return static_cast<char>(std::tolower(c)); });
    const size_t colon = std::min(field.find(':'), field.size());
    std::string_view value = std::string_view(field).substr(std::min(colon + 1, field.size()));
    value.remove_prefix(std::min(value.find_first_not_of(" \t"), value.size()));
    value = value.substr(0, value.find_last_not_of(" \t") + 1);
    const std::string_view name = std::string_view(field).substr(0, colon);
    // Refuse header names that contain spaces, and a repeated Content-Length. With such headers, a
    // proxy and this server could disagree about where the request ends, and a client could hide a
    // second request in the body.
    if (name.find_first_of(" \t") != std::string_view::npos) return 400;
    if (name == "transfer-encoding") return 411;
    if (name == "connection" && value.find("close") != std::string_view::npos) keep_alive = false;
    if (name != "content-length") continue;
    if (std::exchange(has_body_size, true)) return 400;
    const auto [stop, code] = std::from_chars(value.data(), value.data() + value.size(), body_size);
    if (code != std::errc() || stop != value.data() + value.size()) return 400;
    if (body_size > kBodyBytesMax) return 413;
  }
  const size_t body_begin = head_size + 4;
  if (bytes.size() < body_begin + body_size) return 0;
  size = body_begin + body_size;
  request.body = bytes.substr(body_begin, body_size);
  return 200;
}

class HttpServer::Client final : private Watcher {
 public:
  Client(HttpServer& server, uint64_t id, std::unique_ptr<Socket> socket)
      : server_(server), id_(id), active_at_(server.platform_.now()) {
    stream_.open(std::move(socket));
    TlsCredentials* credentials = server.config_.credentials;
    if (credentials != nullptr) stream_.accept_tls(*credentials);
    watch(kReadable);
  }
  Origin origin() const { return stream_.origin(); }
  // The last time at which the client sent or received something.
  Time active_at() const { return active_at_; }

  // May destroy this object.
  void answer(int code, std::string_view type, std::string_view body) {
    stream_.out =
        fmt::format("HTTP/1.1 {} {}\r\nContent-Type: {}\r\nContent-Length: {}\r\n{}\r\n{}", code,
                    reason_phrase(code), type, body.size(),
                    keep_alive_ ? "" : "Connection: close\r\n", wants_body_ ? body : "");
    stream_.keep_input(std::string_view(stream_.in).substr(request_bytes_));
    send_answer();
  }

 private:
  // The functions below may destroy this object, so their callers must not access any of its
  // members afterwards.

  void on_ready(Events events) override {
    active_at_ = server_.platform_.now();
    if ((events & kBroken) != 0) return end();
    if (stream_.unsent_bytes() > 0) return send_answer();
    if ((events & kReadable) != 0) {
      const Arrived arrived = stream_.receive(kReadBytes);
      if (arrived.status == SocketStatus::kWouldBlock) return;
      if (arrived.status != SocketStatus::kOk) return end();
      stream_.in.append(arrived.bytes);
    }
    handle_request();
  }

  // If `stream_.in` begins with a complete request, passes that request to the server's handler.
  void handle_request() {
    HttpRequest request;
    const int code = parse_http_request(stream_.in, request, request_bytes_, keep_alive_);
    if (code == 0) return watch(kReadable);
    watch(0);
    wants_body_ = request.method != "HEAD";
    const HttpConfig& config = server_.config_;
    const bool needs_tls =
        config.credentials != nullptr && !config.allows_plain && !stream_.has_tls();
    if (stream_.has_tls()) request.permission = stream_.identity()->permission;
    if (code == 200 && !needs_tls) return server_.handler_(id_, request);
    keep_alive_ = false;
    answer(needs_tls ? 400 : code, kPlainText,
           needs_tls ? "this port needs TLS, so use https:// and a certificate\n"
                     : fmt::format("{}\n", reason_phrase(code)));
  }

  void send_answer() {
    if (!stream_.flush()) return end();
    if (stream_.unsent_bytes() > 0) return watch(kWritable);
    if (!keep_alive_) {
      stream_.announce_end();
      return end();
    }
    // If `stream_.in` already holds the next request, kReadable may never fire. Use kWritable
    // instead, just to be called again right away and handle that request.
    watch(stream_.in.empty() ? kReadable : kWritable);
  }

  void watch(Events events) { stream_.watch(server_.config_.kind | events, *this); }
  void end() { server_.clients_.erase(id_); }

  HttpServer& server_;
  const uint64_t id_;
  Stream stream_;
  Time active_at_;
  size_t request_bytes_ = 0;  // the size of the request that is being answered
  bool keep_alive_ = true;    // the connection stays open after the answer
  bool wants_body_ = true;
};

HttpServer::HttpServer(Platform& platform, const HttpConfig& config, Handler handler)
    : platform_(platform),
      config_(config),
      handler_(std::move(handler)),
      listener_(platform, config.kind,
                [this](std::unique_ptr<Socket> socket) { accept(std::move(socket)); }) {}

HttpServer::~HttpServer() = default;

void HttpServer::answer(uint64_t client, int code, std::string_view type, std::string_view body) {
  const auto found = clients_.find(client);
  if (found != clients_.end()) found->second->answer(code, type, body);
}

void HttpServer::accept(std::unique_ptr<Socket> socket) {
  if (clients_.size() >= config_.connection_count_max) {
    std::map<Origin, size_t> counts;
    for (const auto& [id, client] : clients_) ++counts[client->origin()];
    const auto most =
        std::max_element(counts.begin(), counts.end(),
                         [](const auto& a, const auto& b) { return a.second < b.second; });
    const auto rank = [&](const Client& client) {
      return std::pair(client.origin() != most->first, client.active_at());
    };
    clients_.erase(std::min_element(
        clients_.begin(), clients_.end(),
        [&](const auto& a, const auto& b) { return rank(*a.second) < rank(*b.second); }));
  }
  const uint64_t id = next_id_++;
  clients_.emplace(id, std::make_unique<Client>(*this, id, std::move(socket)));
}

}  // namespace tally
