#include "net/tcp/listener.h"

#include <fmt/format.h>

#include <utility>

namespace tally {
namespace {

// The listener accepts at most this many connections in one iteration of the event loop, so that a
// flood of new connections does not delay the rest of the program.
constexpr int kAcceptsPerTurn = 64;
// If a connection cannot be accepted because the process has no free file descriptors or no memory,
// the listener tries again after this time.
constexpr Duration kAcceptRetryDelay = std::chrono::milliseconds(100);

}  // namespace

Listener::Listener(Platform& platform, Events kind, OnAccept on_accept)
    : platform_(platform), kind_(kind), on_accept_(std::move(on_accept)) {}

std::string Listener::start(const ListenAddress& address) {
  Opened<ListeningSocket> opened{nullptr, SocketStatus::kAddressUnavailable};
  for (const SocketAddress& candidate : address.candidates) {
    // After any other error, clients might reach another program at the earlier address.
    if (opened.status == SocketStatus::kAddressUnavailable) opened = platform_.listen(candidate);
  }
  if (opened.socket == nullptr) {
    return fmt::format("cannot listen on {}: {}", address.text,
                       opened.status == SocketStatus::kAddressInUse
                           ? "the port is in use by another program"
                           : to_string(opened.status));
  }
  socket_ = std::move(opened.socket);
  socket_->watch(kind_ | kReadable, *this);
  return {};
}

void Listener::stop() {
  resume_ = nullptr;
  socket_ = nullptr;
}

void Listener::pause(Duration duration) {
  socket_->watch(kind_, *this);
  resume_ = platform_.call_at(platform_.now() + duration, [this] {
    resume_ = nullptr;
    socket_->watch(kind_ | kReadable, *this);
  });
}

void Listener::on_ready(Events /*events*/) {
  for (int i = 0; i < kAcceptsPerTurn && resume_ == nullptr; ++i) {
    Opened<Socket> opened = socket_->accept();
    // Without descriptors, memory or permission, the socket stays ready, so the loop would spin.
    if (opened.status == SocketStatus::kNoResources || opened.status == SocketStatus::kDenied)
      pause(kAcceptRetryDelay);
    if (opened.socket == nullptr) return;
    on_accept_(std::move(opened.socket));
  }
}

}  // namespace tally
