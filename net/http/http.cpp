#include "net/http/http.h"

#include <algorithm>
#include <chrono>
#include <tuple>
#include <utility>

#include "core/check.h"
#include "core/same_site.h"
#include "net/http/parser.h"
#include "net/tcp/stream.h"

namespace tally {
namespace {

constexpr size_t kReadBytes = size_t{16} << 10;

std::chrono::seconds unix_time(Platform& platform) {
  return std::chrono::floor<std::chrono::seconds>(platform.wall_time());
}

}  // namespace

// Any function that changes a Client may destroy it, so callers must not touch it afterwards.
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
  bool waits_for_answer() const { return state_ == State::kWaiting; }

  void answer(const HttpResponse& response) {
    CHECK(state_ == State::kWaiting);
    if (server_.is_stopping_) framing_.keeps_alive = false;
    stream_.out += encode_response(response, framing_, unix_time(server_.platform_));
    state_ = framing_.keeps_alive ? State::kReading : State::kClosing;
    send();
  }

  void stop() {
    if (state_ != State::kReading) return;
    if (parser_.has_begun() || !stream_.in.empty()) {
      return end_after(server_.config_.thresholds.stop_begins_commands_for);
    }
    const bool is_idle = stream_.unsent_bytes() == 0 &&
                         active_at_ + server_.config_.thresholds.linger <= server_.platform_.now();
    if (is_idle || stream_.is_handshaking()) return end();
    state_ = State::kClosing;
    send();
  }

 private:
  enum class State : uint8_t {
    kReading,  // the next request, as soon as the last response is sent
    kWaiting,  // for answer()
    kClosing,  // the last response is being sent
    // If a socket is closed while input arrives, TCP resets the connection, and the client can lose
    // its response. So input is discarded for a while (RFC 9112 §9.6).
    kLingering,
  };

  void on_ready(Events events) override {
    active_at_ = server_.platform_.now();
    if ((events & kBroken) != 0) return end();
    if (stream_.unsent_bytes() > 0) return send();
    if (state_ == State::kWaiting) return;
    if (state_ == State::kReading && !stream_.in.empty()) return parse(stream_.in);
    const Arrived arrived = stream_.receive(kReadBytes);
    if (arrived.status == SocketStatus::kWouldBlock) return;
    if (arrived.status != SocketStatus::kOk) return end();
    if (state_ == State::kReading) parse(arrived.bytes);
  }

  void parse(std::string_view input) {
    const HttpConfig& config = server_.config_;
    if (config.credentials != nullptr && !config.allows_plain && !stream_.has_tls()) {
      return refuse(http_error(400, "this port needs TLS, so use https:// and a certificate"));
    }
    const HttpParser::Status status = parser_.parse(input);
    stream_.keep_input(input);
    switch (status) {
      case HttpParser::Status::kIncomplete: return watch(kReadable);
      case HttpParser::Status::kExpectsContinue: stream_.out += kHttpContinue; return send();
      case HttpParser::Status::kFailed: return refuse(parser_.error());
      case HttpParser::Status::kComplete: break;
    }
    begin_waiting();
    HttpRequest request = parser_.take_request();
    if (stream_.has_tls()) {
      request.permission = stream_.identity()->permission;
    } else if (!config.loopback_address.empty()) {
      const std::string error =
          foreign_site_error(request.host, request.origin, config.loopback_address);
      if (!error.empty()) return answer(http_error(403, error));
    }
    server_.handler_(id_, request);
  }

  void begin_waiting() {
    framing_ = parser_.framing();
    state_ = State::kWaiting;
    timer_ = nullptr;
    watch(0);
  }

  void refuse(const HttpResponse& response) {
    begin_waiting();
    framing_.keeps_alive = false;
    answer(response);
  }

  void send() {
    if (!stream_.flush()) return end();
    if (stream_.unsent_bytes() > 0) return watch(kWritable);
    if (state_ == State::kClosing) {
      state_ = State::kLingering;
      stream_.keep_input({});
      stream_.end_sending();
      end_after(server_.config_.thresholds.linger);
    }
    // If `stream_.in` already holds the next request, kReadable may never come. kWritable comes in
    // the next turn, so other clients are served in between.
    watch(stream_.in.empty() ? kReadable : kWritable);
  }

  void watch(Events events) { stream_.watch(server_.config_.kind | events, *this); }
  void end_after(Duration time) {
    timer_ = server_.platform_.call_at(server_.platform_.now() + time, [this] { end(); });
  }
  void end() {
    const uint64_t id = id_;
    server_.clients_.erase(id);
  }

  HttpServer& server_;
  const uint64_t id_;
  Stream stream_;
  HttpParser parser_;
  State state_ = State::kReading;
  HttpFraming framing_;  // of the response that the client waits for
  Time active_at_;
  std::unique_ptr<Pending> timer_;  // ends the connection
};

HttpServer::HttpServer(Platform& platform, const HttpConfig& config, Handler handler)
    : platform_(platform),
      config_(config),
      handler_(std::move(handler)),
      listener_(platform, config.kind,
                [this](std::unique_ptr<Socket> socket) { accept(std::move(socket)); }) {}

HttpServer::~HttpServer() = default;

void HttpServer::answer(uint64_t client, const HttpResponse& response) {
  const auto found = clients_.find(client);
  if (found != clients_.end()) found->second->answer(response);
}

void HttpServer::stop() {
  is_stopping_ = true;
  listener_.stop();
  for (auto next = clients_.begin(); next != clients_.end();) (next++)->second->stop();
}

std::map<Origin, size_t> HttpServer::counts_by_origin() const {
  std::map<Origin, size_t> counts;
  for (const auto& [id, client] : clients_) ++counts[client->origin()];
  return counts;
}

size_t HttpServer::largest_share() const {
  size_t most = 0;
  for (const auto& [origin, count] : counts_by_origin()) most = std::max(most, count);
  return most;
}

// Closes a connection for the sake of a new one. Returns false if that would cost an answer.
bool HttpServer::make_room() {
  const std::map<Origin, size_t> counts = counts_by_origin();
  const auto most =
      std::max_element(counts.begin(), counts.end(),
                       [](const auto& a, const auto& b) { return a.second < b.second; });
  const auto rank = [&](const Client& client) {
    return std::tuple(client.origin() != most->first, client.waits_for_answer(),
                      client.active_at());
  };
  const auto victim = std::min_element(
      clients_.begin(), clients_.end(),
      [&](const auto& a, const auto& b) { return rank(*a.second) < rank(*b.second); });
  if (victim == clients_.end() || victim->second->waits_for_answer()) return false;
  clients_.erase(victim);
  return true;
}

void HttpServer::accept(std::unique_ptr<Socket> socket) {
  const size_t share_max = config_.address_connection_count_max;
  const bool has_its_share =
      share_max > 0 && counts_by_origin()[socket->remote_address().origin()] >= share_max;
  if (has_its_share || (clients_.size() >= config_.connection_count_max && !make_room())) {
    // A handshake for every refusal would cost what the limit saves.
    if (config_.credentials != nullptr) return;
    const HttpResponse refusal = http_error(
        503, has_its_share ? "this address has too many connections. Nothing was changed"
                           : "too many requests are under way. Nothing was changed, so try again");
    socket->send(encode_response(refusal, {}, unix_time(platform_)));
    return;
  }
  const uint64_t id = next_id_++;
  clients_.emplace(id, std::make_unique<Client>(*this, id, std::move(socket)));
}

}  // namespace tally
