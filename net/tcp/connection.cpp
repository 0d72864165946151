#include "net/tcp/connection.h"

#include <memory>
#include <optional>
#include <utility>

#include "core/check.h"

namespace tally {
namespace {

// The timeout for unacknowledged data also ends a connection whose receiver does not read (tcp(7)).
constexpr Duration kClientPauseMax = std::chrono::seconds(10);

}  // namespace
namespace {

// If the send buffer has grown beyond this size in a burst of messages, its memory is freed as soon
// as the buffer is empty.
constexpr size_t kIdleSendBufferBytesMax = size_t{1} << 20;

}  // namespace

Connection::Connection(Platform& platform, ConnectionOwner& owner, GroupId group, uint64_t tag)
    : platform_(platform),
      owner_(owner),
      group_(group),
      tag_(tag),
      stream_(kIdleSendBufferBytesMax) {}

std::string Connection::connect(const std::string& address, TlsTarget tls) {
  CHECK(!is_open());
  tls_ = tls;
  dialer_ = std::make_unique<Dialer>(
      platform_, [this](Dialer::Result result) { on_dialed(std::move(result)); });
  const std::optional<Dialer::Result> failed = dialer_->start(address);
  was_refused_ = failed && failed->was_refused;
  is_host_unknown_ = has_found_listener_ = false;
  if (!failed) return {};
  dialer_ = nullptr;
  return failed->error;
}

void Connection::on_dialed(Dialer::Result result) {
  begun_at_ = platform_.now();
  dialer_ = nullptr;
  was_refused_ = result.was_refused;
  is_host_unknown_ = result.is_host_unknown;
  if (result.socket == nullptr) return close_with_error(result.error);
  has_found_listener_ = true;
  stream_.open(std::move(result.socket));
  update_watched_events();
  if (tls_.credentials == nullptr) return on_established();
  stream_.begin_tls(*tls_.credentials, tls_.node);
}

void Connection::adopt(std::unique_ptr<Socket> socket, TlsCredentials* credentials) {
  CHECK(!is_open());
  socket->set_unacknowledged_timeout(kUnacknowledgedTimeout);
  stream_.open(std::move(socket));
  if (credentials != nullptr) stream_.accept_tls(*credentials);
  connected_ = true;
  update_watched_events();
}

void Connection::close() {
  dialer_ = nullptr;
  stream_.close();
  connected_ = false;
  reading_ = true;
}

void Connection::set_of_client() {
  of_client_ = true;
  if (stream_.is_open()) stream_.set_unacknowledged_timeout(kClientPauseMax);
  stream_.watch(kOfClient | kReadable, *this);
}

void Connection::close_with_error(const std::string& why) {
  tls_failure_ = stream_.tls_failure();
  close();
  owner_.on_broken(*this, why);
}

void Connection::queue(const Envelope& envelope, GroupId group) {
  if (is_open()) encode_frame(envelope, group, stream_.out, version_);
}

void Connection::queue(const net::NetMessage& message) {
  if (is_open()) encode_net_frame(message, stream_.out);
}

void Connection::queue_first(const net::NetMessage& message) {
  CHECK(is_open() && queued_bytes() == stream_.out.size());
  std::string first;
  encode_net_frame(message, first);
  stream_.out.insert(0, first);
}

void Connection::update_watched_events() {
  const Events writable = connected_ && queued_bytes() > 0 ? kWritable : 0;
  stream_.watch((of_client_ ? kOfClient : 0) | kReadable | writable, *this);
}

void Connection::send_early() {
  // A failure shows again in flush(), because the bytes are still queued.
  if (is_connected()) stream_.flush();
}

bool Connection::flush() {
  if (!is_connected()) return true;
  if (!stream_.flush()) {
    close_with_error(stream_.close_reason());
    return false;
  }
  update_watched_events();
  return true;
}

void Connection::keep_alive() {
  if (keep_alive_count_++ == kSilentIntervalsMax) {
    return close_with_error(fmt::format("nothing has arrived for {} seconds",
                                        kSilentIntervalsMax * kKeepAliveInterval.count()));
  }
  net::NetMessage message;
  message.mutable_keep_alive();
  queue(message);
  flush();
}

void Connection::on_ready(Events events) {
  if ((events & kWritable) != 0 && !flush()) return;
  if ((events & (kReadable | kBroken)) != 0) read_some();
}

void Connection::on_established() {
  connected_ = true;
  begun_at_ = platform_.now();
  owner_.on_connected(*this);
}

void Connection::read_some() {
  const Arrived arrived = stream_.receive(read_bytes_max_ == nullptr ? SIZE_MAX : *read_bytes_max_);
  if (arrived.status != SocketStatus::kOk && arrived.status != SocketStatus::kWouldBlock) {
    return close_with_error(stream_.close_reason());
  }
  // If the TLS handshake has just finished, the connection is ready. No data can have arrived yet,
  // because the other side waits for our first message.
  if (!connected_ && !stream_.is_handshaking()) return on_established();
  if (arrived.bytes.empty()) return;
  keep_alive_count_ = 0;
  std::string_view rest = stream_.input_with(arrived.bytes);
  std::string error;
  if (!dispatch_frames(rest, error)) return close_with_error(error);
  if (stream_.is_open()) stream_.keep_input(reading_ ? rest : std::string_view());
}

// Passes all complete frames at the beginning of `bytes` to the owner, and removes them from
// `bytes`. Returns false and sets `error` if a frame is invalid or too large.
bool Connection::dispatch_frames(std::string_view& bytes, std::string& error) {
  while (stream_.is_open() && reading_ && !bytes.empty()) {
    size_t consumed = 0;
    const bool net = is_net_frame(bytes);
    frame_group_id_ = accepts_all_groups_ ? peek_group_id(bytes) : group_.group_id;
    const GroupId group{group_.cluster_id, frame_group_id_};
    const FrameStatus status =
        net ? decode_net_frame(bytes, message_, consumed, error)
            : decode_frame(bytes, group, envelope_, consumed, error, version_);
    if (status == FrameStatus::kNeedMore && bytes.size() > frame_bytes_max_) {
      error = fmt::format("received a frame of more than {} bytes, which is the limit",
                          frame_bytes_max_);
      return false;
    }
    if (status == FrameStatus::kNeedMore) return true;
    if (status != FrameStatus::kOk) return false;
    bytes.remove_prefix(consumed);
    if (consumed > frame_bytes_max_) {
      error = fmt::format("received a frame of {} bytes, but at most {} are allowed", consumed,
                          frame_bytes_max_);
      return false;
    }
    if (!net) {
      owner_.on_frame(*this, envelope_);
    } else if (!message_.has_keep_alive()) {
      owner_.on_net_message(*this, message_);
    }
  }
  return true;
}

}  // namespace tally
