#include "net/posix/posix_socket.h"

#include <netdb.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <sys/socket.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <chrono>
#include <cstring>
#include <optional>
#include <utility>

#include "core/check.h"

namespace tally {
namespace {

// After a connection was idle for this many seconds, TCP starts to check whether the other computer
// is still there.
constexpr int kKeepAliveSeconds = 30;

SocketStatus status_of(int error) {
  switch (error) {
    case 0: return SocketStatus::kOk;
    case EAGAIN: return SocketStatus::kWouldBlock;
    case ECONNREFUSED: return SocketStatus::kRefused;
    case ECONNRESET: return SocketStatus::kReset;
    case EPIPE: return SocketStatus::kBrokenPipe;
    case ETIMEDOUT: return SocketStatus::kTimedOut;
    case EHOSTUNREACH:
    case EHOSTDOWN:
    case ENETUNREACH:
    case ENETDOWN: return SocketStatus::kUnreachable;
    case EADDRINUSE: return SocketStatus::kAddressInUse;
    case EADDRNOTAVAIL:
    case EAFNOSUPPORT: return SocketStatus::kAddressUnavailable;
    case EMFILE:
    case ENFILE:
    case ENOBUFS:
    case ENOMEM: return SocketStatus::kNoResources;
    case EACCES:
    case EPERM: return SocketStatus::kDenied;
    default: return SocketStatus::kFailed;
  }
}

// A SocketAddress in the form of the system calls.
struct SystemAddress {
  SystemAddress() = default;
  explicit SystemAddress(const SocketAddress& address) {
    if (address.is_v4()) {
      sockaddr_in v4{};
      v4.sin_family = AF_INET;
      v4.sin_port = htons(address.port);
      std::memcpy(&v4.sin_addr, address.ip.data() + 12, sizeof(v4.sin_addr));
      assign(&v4, sizeof(v4));
    } else {
      sockaddr_in6 v6{};
      v6.sin6_family = AF_INET6;
      v6.sin6_port = htons(address.port);
      v6.sin6_scope_id = address.zone;
      std::memcpy(&v6.sin6_addr, address.ip.data(), sizeof(v6.sin6_addr));
      assign(&v6, sizeof(v6));
    }
  }
  void assign(const void* from, socklen_t size) { std::memcpy(&storage, from, bytes = size); }
  sockaddr* get() { return reinterpret_cast<sockaddr*>(&storage); }

  SocketAddress plain() const {
    if (storage.ss_family == AF_INET) {
      sockaddr_in v4{};
      std::memcpy(&v4, &storage, sizeof(v4));
      return SocketAddress::v4(ntohl(v4.sin_addr.s_addr), ntohs(v4.sin_port));
    }
    SocketAddress address;
    if (storage.ss_family != AF_INET6) return address;
    sockaddr_in6 v6{};
    std::memcpy(&v6, &storage, sizeof(v6));
    std::memcpy(address.ip.data(), &v6.sin6_addr, address.ip.size());
    address.port = ntohs(v6.sin6_port);
    address.zone = v6.sin6_scope_id;
    return address;
  }

  sockaddr_storage storage{};
  socklen_t bytes = sizeof(storage);
};

SocketAddress local_address_of(int fd) {
  SystemAddress address;
  getsockname(fd, address.get(), &address.bytes);
  return address.plain();
}

// A socket works without its options, so a failure is ignored.
void set_option(int fd, int level, int option, int value = 1) {
  setsockopt(fd, level, option, &value, sizeof(value));
}

void set_stream_options(int fd) {
  set_option(fd, IPPROTO_TCP, TCP_NODELAY);
  set_option(fd, SOL_SOCKET, SO_KEEPALIVE);
  set_option(fd, IPPROTO_TCP, TCP_KEEPIDLE, kKeepAliveSeconds);
}

enum class Purpose : uint8_t { kConnect, kListen };

// Returns the descriptor, or -1 with errno set.
int open_socket(const SocketAddress& plain, Purpose purpose) {
  SystemAddress address(plain);
  const int fd = socket(address.storage.ss_family, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0);
  if (fd < 0) return -1;
  set_stream_options(fd);
  if (purpose == Purpose::kConnect) {
    if (connect(fd, address.get(), address.bytes) == 0 || errno == EINPROGRESS) return fd;
  } else {
    set_option(fd, SOL_SOCKET, SO_REUSEADDR);
    if (bind(fd, address.get(), address.bytes) == 0 && listen(fd, SOMAXCONN) == 0) return fd;
  }
  const int code = errno;
  close(fd);
  errno = code;
  return -1;
}

int open_socket(const std::string& address, Purpose purpose, std::string& error) {
  std::string host;
  std::string port;
  error = parse_address(address, host, port);
  const std::optional<HostAndPort> name = HostAndPort::parse(address);
  if (!name) return -1;
  const Resolved resolved = look_up(*name);
  for (const SocketAddress& each : resolved.addresses) {
    if (const int fd = open_socket(each, purpose); fd >= 0) return fd;
  }
  const char* verb = purpose == Purpose::kConnect ? "connect to" : "listen on";
  error = resolved.addresses.empty() ? fmt::format("cannot look up {}: {}", address, resolved.error)
                                     : errno_text(fmt::format("cannot {} {}", verb, address));
  return -1;
}

// Owns the descriptor of a socket, and translates between Events and the events of epoll.
class Descriptor final : private Watcher {
 public:
  Descriptor(SocketContext& context, int fd) : context_(context), fd_(fd) {}
  Descriptor(const Descriptor&) = delete;
  Descriptor& operator=(const Descriptor&) = delete;
  ~Descriptor() override {
    if (loop_ != nullptr) loop_->unwatch(fd_, *this);
    close(fd_);
  }
  int fd() const { return fd_; }
  SocketContext& context() const { return context_; }

  void watch(Events events, Watcher& watcher) {
    watcher_ = &watcher;
    uint32_t mask = 0;
    if ((events & kReadable) != 0) mask |= EPOLLIN;
    if ((events & kWritable) != 0) mask |= EPOLLOUT;
    if ((events & kReadAgain) != 0) mask |= EPOLLRDHUP | EPOLLPRI;
    if ((events & kEdgeTriggered) != 0) mask |= EPOLLET;
    const bool of_client = (events & kOfClient) != 0;
    context_.has_clients = context_.has_clients || of_client;
    Loop& loop = of_client ? context_.clients_loop : context_.loop;
    if (loop_ == &loop) return loop.rewatch(fd_, mask, *this);
    if (loop_ != nullptr) loop_->unwatch(fd_, *this);
    loop_ = &loop;
    loop.watch(fd_, mask, *this);
  }

 private:
  void on_ready(uint32_t mask) override {
    Events events = 0;
    if ((mask & EPOLLIN) != 0) events |= kReadable;
    if ((mask & EPOLLOUT) != 0) events |= kWritable;
    if ((mask & (EPOLLERR | EPOLLHUP)) != 0) events |= kBroken;
    if ((mask & (EPOLLRDHUP | EPOLLPRI)) != 0) events |= kReadAgain;
    watcher_->on_ready(events);
  }

  SocketContext& context_;
  const int fd_;
  Loop* loop_ = nullptr;  // null: not watched
  Watcher* watcher_ = nullptr;
};

class PosixSocket final : public Socket {
 public:
  PosixSocket(SocketContext& context, int fd, const SocketAddress& remote)
      : descriptor_(context, fd), remote_(remote) {}

  void watch(Events events, Watcher& watcher) override { descriptor_.watch(events, watcher); }
  Arrived receive(size_t bytes_max) override {
    std::string& buffer = descriptor_.context().buffer;
    const ssize_t count =
        TEMP_FAILURE_RETRY(recv(fd(), buffer.data(), std::min(bytes_max, buffer.size()), 0));
    if (count <= 0) return {count == 0 ? SocketStatus::kEnded : status_of(errno)};
    return {SocketStatus::kOk, {buffer.data(), static_cast<size_t>(count)}};
  }
  Sent send(std::string_view bytes) override {
    const ssize_t count =
        TEMP_FAILURE_RETRY(::send(fd(), bytes.data(), bytes.size(), MSG_NOSIGNAL));
    if (count < 0) return {status_of(errno)};
    return {SocketStatus::kOk, static_cast<size_t>(count)};
  }
  void end_sending() override { shutdown(fd(), SHUT_WR); }
  void end_receiving() override { shutdown(fd(), SHUT_RD); }
  SocketStatus connect_status() override {
    int error = 0;
    socklen_t bytes = sizeof(error);
    getsockopt(fd(), SOL_SOCKET, SO_ERROR, &error, &bytes);
    return status_of(error);
  }
  void set_unacknowledged_timeout(Duration time) override {
    set_option(fd(), IPPROTO_TCP, TCP_USER_TIMEOUT,
               static_cast<int>(time / std::chrono::milliseconds(1)));
  }
  const SocketAddress& remote_address() const override { return remote_; }

 private:
  int fd() const { return descriptor_.fd(); }

  Descriptor descriptor_;
  const SocketAddress remote_;
};

class PosixListeningSocket final : public ListeningSocket {
 public:
  PosixListeningSocket(SocketContext& context, int fd) : descriptor_(context, fd) {}

  void watch(Events events, Watcher& watcher) override { descriptor_.watch(events, watcher); }
  Opened<Socket> accept() override {
    SystemAddress remote;
    const int fd =
        accept4(descriptor_.fd(), remote.get(), &remote.bytes, SOCK_NONBLOCK | SOCK_CLOEXEC);
    if (fd < 0) return {nullptr, status_of(errno)};
    set_stream_options(fd);
    return {std::make_unique<PosixSocket>(descriptor_.context(), fd, remote.plain())};
  }
  SocketAddress local_address() const override { return local_address_of(descriptor_.fd()); }

 private:
  Descriptor descriptor_;
};

}  // namespace

std::unique_ptr<Socket> adopt_socket(SocketContext& context, int fd) {
  SystemAddress remote;
  getpeername(fd, remote.get(), &remote.bytes);
  return std::make_unique<PosixSocket>(context, fd, remote.plain());
}

Opened<Socket> connect_socket(SocketContext& context, const SocketAddress& address) {
  const int fd = open_socket(address, Purpose::kConnect);
  if (fd < 0) return {nullptr, status_of(errno)};
  return {std::make_unique<PosixSocket>(context, fd, address)};
}

Opened<ListeningSocket> listen_socket(SocketContext& context, const SocketAddress& address) {
  const int fd = open_socket(address, Purpose::kListen);
  if (fd < 0) return {nullptr, status_of(errno)};
  return {std::make_unique<PosixListeningSocket>(context, fd)};
}

Resolved look_up(const HostAndPort& name) {
  addrinfo hints{};
  hints.ai_family = AF_UNSPEC;
  hints.ai_socktype = SOCK_STREAM;
  hints.ai_flags = AI_NUMERICSERV;
  addrinfo* list = nullptr;
  const int code = getaddrinfo(name.host.c_str(), std::to_string(name.port).c_str(), &hints, &list);
  if (code == EAI_SYSTEM) return {{}, errno_text("getaddrinfo")};
  if (code != 0) return {{}, gai_strerror(code)};
  Resolved resolved;
  for (const addrinfo* each = list; each != nullptr; each = each->ai_next) {
    SystemAddress address;
    address.assign(each->ai_addr, each->ai_addrlen);
    resolved.addresses.push_back(address.plain());
  }
  freeaddrinfo(list);
  return resolved;
}

int connect_to(const std::string& address, std::string& error) {
  return open_socket(address, Purpose::kConnect, error);
}

int listen_on(const std::string& address, std::string& error) {
  return open_socket(address, Purpose::kListen, error);
}

std::string local_address(int fd) { return local_address_of(fd).text(); }

}  // namespace tally
