#include "net/tcp/listener.h"

#include <sys/socket.h>
#include <sys/timerfd.h>
#include <unistd.h>

#include <cerrno>
#include <utility>

#include "core/check.h"
#include "net/tcp/connection.h"

namespace tally {
namespace {

// The listener accepts at most this many connections in one iteration of the event loop, so that a
// flood of new connections does not delay the rest of the program.
constexpr int kAcceptsPerTurn = 64;
// If a connection cannot be accepted because the process has no free file descriptors or no memory,
// the listener tries again after this time.
constexpr Duration kAcceptRetryDelay = std::chrono::milliseconds(100);

}  // namespace

Listener::Listener(Loop& loop, OnAccept on_accept)
    : loop_(loop), on_accept_(std::move(on_accept)) {}

Listener::~Listener() {
  for (const int fd : {fd_, timer_fd_}) {
    if (fd < 0) continue;
    loop_.unwatch(fd, *this);
    close(fd);
  }
}

std::string Listener::start(const std::string& address) {
  std::string error;
  fd_ = listen_on(address, error);
  if (fd_ < 0) return error;
  loop_.watch(fd_, EPOLLIN, *this);
  timer_fd_ = timerfd_create(CLOCK_MONOTONIC, TFD_NONBLOCK | TFD_CLOEXEC);
  if (timer_fd_ < 0) return errno_text("timerfd_create");
  loop_.watch(timer_fd_, EPOLLIN, *this);
  return {};
}

void Listener::pause(Duration duration) {
  const auto seconds = std::chrono::duration_cast<std::chrono::seconds>(duration);
  itimerspec time{};
  time.it_value.tv_sec = seconds.count();
  time.it_value.tv_nsec = (duration - seconds).count();
  CHECK(timerfd_settime(timer_fd_, 0, &time, nullptr) == 0, "{}", errno_text("timerfd_settime"));
  loop_.rewatch(fd_, 0, *this);
  paused_ = true;
}

void Listener::resume() {
  uint64_t expirations = 0;
  if (read(timer_fd_, &expirations, sizeof(expirations)) < 0) return;
  paused_ = false;
  loop_.rewatch(fd_, EPOLLIN, *this);
}

void Listener::on_ready(uint32_t /*events*/) {
  if (paused_) resume();
  for (int i = 0; i < kAcceptsPerTurn && !paused_; ++i) {
    const int fd = accept4(fd_, nullptr, nullptr, SOCK_NONBLOCK | SOCK_CLOEXEC);
    if (fd >= 0) {
      on_accept_(fd);
      continue;
    }
    if (errno == EMFILE || errno == ENFILE || errno == ENOBUFS || errno == ENOMEM) {
      // The process is out of file descriptors or memory. The socket stays ready, so the event loop
      // would spin. Stop watching the socket for a short time.
      pause(kAcceptRetryDelay);
    }
    return;
  }
}

}  // namespace tally
