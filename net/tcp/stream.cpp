#include "net/tcp/stream.h"

#include <fmt/format.h>

#include <algorithm>
#include <utility>

#include "core/check.h"

namespace tally {
namespace {

// `in` is made smaller if it has this much unused capacity.
constexpr size_t kSpareBytesMax = size_t{128} << 10;

void clear(std::string& buffer, size_t kept_capacity) {
  buffer.clear();
  if (buffer.capacity() > kept_capacity) std::string().swap(buffer);
}

}  // namespace

void Stream::open(std::unique_ptr<Socket> socket) {
  CHECK(!is_open());
  socket_ = std::move(socket);
  remote_address_ = socket_->remote_address();
}

void Stream::close() {
  tls_ = nullptr;
  socket_ = nullptr;
  credentials_ = nullptr;
  watcher_ = nullptr;
  std::string().swap(in);
  std::string().swap(out);
  std::vector<std::string>().swap(blocks_);
  block_bytes_ = 0;
  sent_bytes_ = 0;
}

void Stream::watch(Events events, Watcher& watcher) {
  if (!is_open() || (events == events_ && &watcher == watcher_)) return;
  events_ = events;
  watcher_ = &watcher;
  watch_again();
}

Arrived Stream::receive(size_t bytes_max) {
  if (credentials_ != nullptr && !credentials_->has_handshake_time(origin())) {
    return {SocketStatus::kWouldBlock};
  }
  Arrived arrived = socket_->receive(std::min(bytes_max, Socket::kReceiveBytesMax));
  if (arrived.status == SocketStatus::kOk && credentials_ != nullptr) {
    arrived = receive_first(arrived.bytes);
  } else if (arrived.status == SocketStatus::kOk && has_tls()) {
    arrived = tls_->decrypt(arrived.bytes);
  }
  failure_ = arrived.status;
  failed_in_send_ = false;
  return arrived;
}

// Handles the first bytes of an incoming connection. Detects whether the other side uses TLS, and
// if so, continues the TLS handshake.
Arrived Stream::receive_first(std::string_view bytes) {
  const Time begun = credentials_->now();
  if (!has_tls() && bytes.front() != kTlsHandshakeByte) {
    std::exchange(credentials_, nullptr)->record_plain_connection(begun);
    return {SocketStatus::kOk, bytes};
  }
  if (!has_tls()) tls_ = credentials_->new_session(*socket_, needs_certificate_);
  const Arrived arrived = tls_->decrypt(bytes);
  credentials_->spend_handshake_time(origin(), credentials_->now() - begun);
  if (tls_->is_handshake_done()) credentials_ = nullptr;
  return arrived;
}

void Stream::keep_input(std::string_view rest) {
  if (rest.empty()) {
    // Thousands of idle connections must not keep a large buffer each.
    clear(in, kKeptCapacity);
  } else if (in.empty()) {
    in.assign(rest);
  } else {
    in.erase(0, in.size() - rest.size());
    if (in.capacity() > 2 * in.size() + kSpareBytesMax) in.shrink_to_fit();
  }
}

bool Stream::flush() {
  while (is_open() && unsent_bytes() > 0) {
    const std::string& block = blocks_.empty() ? out : blocks_.front();
    const std::string_view bytes = std::string_view(block).substr(sent_bytes_);
    const Sent sent = has_tls() ? tls_->send(bytes) : socket_->send(bytes);
    if (sent.status == SocketStatus::kWouldBlock) break;
    if (sent.status != SocketStatus::kOk) {
      failure_ = sent.status;
      failed_in_send_ = true;
      return false;
    }
    sent_bytes_ += sent.count;
    if (sent_bytes_ < block.size()) continue;
    sent_bytes_ = 0;
    if (blocks_.empty()) {
      clear(out, kept_capacity_);
    } else {
      block_bytes_ -= block.size();
      blocks_.erase(blocks_.begin());
    }
  }
  // With blocks, a long queue is never copied, and its memory is freed piece by piece.
  if (out.size() >= kBlockBytes) {
    out.shrink_to_fit();
    block_bytes_ += out.size();
    blocks_.push_back(std::exchange(out, {}));
  }
  return true;
}

void Stream::announce_end() {
  if (has_tls()) tls_->end();
}

void Stream::end_sending() {
  announce_end();
  socket_->end_sending();
}

std::string Stream::close_reason() const {
  if (has_tls() && !tls_->error().empty()) return tls_->error();
  if (failure_ != SocketStatus::kEnded) {
    return fmt::format("{}: {}", failed_in_send_ ? "send" : "recv", to_string(failure_));
  }
  if (is_handshaking()) {
    return "closed by the other end during the TLS handshake; perhaps it does not speak TLS";
  }
  return "closed by the other end";
}

void Stream::accept_tls(TlsCredentials& credentials, bool needs_certificate) {
  credentials_ = &credentials;
  needs_certificate_ = needs_certificate;
}

void Stream::begin_tls(const TlsCredentials& credentials, NodeId node) {
  tls_ = credentials.new_session(*socket_, /*needs_certificate=*/true);
  tls_->begin(node);
}

}  // namespace tally
