#include "net/tcp/connection.h"

#include <fcntl.h>
#include <netdb.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <sys/socket.h>
#include <unistd.h>

#include <algorithm>
#include <atomic>
#include <cerrno>
#include <charconv>
#include <memory>
#include <system_error>
#include <thread>
#include <utility>

#include "core/check.h"

namespace tally {
namespace {

// After a message was processed, the receive buffer may keep this much unused capacity for the next
// messages. If it has more, the unused memory is freed.
constexpr size_t kSpareBytesMax = size_t{128} << 10;
// If the send buffer has grown beyond this size in a burst of messages, its memory is freed as soon
// as the buffer is empty.
constexpr size_t kIdleSendBufferBytesMax = size_t{1} << 20;

struct FreeAddresses {
  void operator()(addrinfo* list) const { freeaddrinfo(list); }
};
using Addresses = std::unique_ptr<addrinfo, FreeAddresses>;

// Returns the IP addresses of `address`, which has the form "host:port". On failure, returns null
// and sets `error`. Looking up a host name may block for seconds. If `flags` contains
// AI_NUMERICHOST, only numeric IP addresses are accepted, and the function does not block.
Addresses resolve(const std::string& address, int flags, std::string& error) {
  std::string host;
  std::string port;
  error = parse_address(address, host, port);
  if (!error.empty()) return nullptr;
  addrinfo hints{};
  hints.ai_family = AF_UNSPEC;
  hints.ai_socktype = SOCK_STREAM;
  hints.ai_flags = flags | AI_NUMERICSERV;
  addrinfo* list = nullptr;
  const int code = getaddrinfo(host.c_str(), port.c_str(), &hints, &list);
  if (code != 0) error = fmt::format("cannot look up {}: {}", address, gai_strerror(code));
  return Addresses(list);
}

// A connection is closed if sent data stays unacknowledged for this long. Reconnecting is faster
// than waiting for TCP, whose retries can be minutes apart after a network failure.
constexpr int kUnacknowledgedMs = 2000;
// After a connection was idle for this many seconds, TCP starts to check whether the other computer
// is still there.
constexpr int kKeepAliveSeconds = 30;

void set_option(int fd, int level, int option, int value = 1) {
  CHECK(setsockopt(fd, level, option, &value, sizeof(value)) == 0, "{}", errno_text("setsockopt"));
}

// Starts to connect to the address `to`, and returns the non-blocking socket. On failure, returns
// -1 and sets errno.
int start_connect(const addrinfo& to) {
  const int fd = socket(to.ai_family, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0);
  if (fd < 0) return -1;
  set_stream_options(fd, kUnacknowledgedMs);
  if (::connect(fd, to.ai_addr, to.ai_addrlen) == 0 || errno == EINPROGRESS) return fd;
  const int code = errno;
  close(fd);
  errno = code;
  return -1;
}

}  // namespace

void set_stream_options(int fd, int unacknowledged_ms) {
  // Send small messages without delay.
  set_option(fd, IPPROTO_TCP, TCP_NODELAY);
  if (unacknowledged_ms > 0) set_option(fd, IPPROTO_TCP, TCP_USER_TIMEOUT, unacknowledged_ms);
  // Keep-alive packets detect a dead connection even while it is idle.
  set_option(fd, SOL_SOCKET, SO_KEEPALIVE);
  set_option(fd, IPPROTO_TCP, TCP_KEEPIDLE, kKeepAliveSeconds);
}

int connect_to(const std::string& address, std::string& error) {
  const Addresses list = resolve(address, 0, error);
  if (list == nullptr) return -1;
  const int fd = start_connect(*list);
  if (fd < 0) error = errno_text(fmt::format("cannot connect to {}", address));
  return fd;
}

int listen_on(const std::string& address, std::string& error) {
  const Addresses list = resolve(address, AI_PASSIVE, error);
  if (list == nullptr) return -1;
  const int fd = socket(list->ai_family, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0);
  if (fd >= 0) {
    set_option(fd, SOL_SOCKET, SO_REUSEADDR);
    if (bind(fd, list->ai_addr, list->ai_addrlen) == 0 && listen(fd, SOMAXCONN) == 0) return fd;
  }
  error = errno == EADDRINUSE
              ? fmt::format("cannot listen on {}: the port is in use by another program", address)
              : errno_text(fmt::format("cannot listen on {}", address));
  if (fd >= 0) close(fd);
  return -1;
}

bool is_loopback(const std::string& address) {
  std::string error;
  const Addresses list = resolve(address, AI_PASSIVE, error);
  if (list == nullptr) return true;
  if (list->ai_family == AF_INET6) {
    const auto* v6 = reinterpret_cast<const sockaddr_in6*>(list->ai_addr);
    return IN6_IS_ADDR_LOOPBACK(&v6->sin6_addr);
  }
  const auto* v4 = reinterpret_cast<const sockaddr_in*>(list->ai_addr);
  return ntohl(v4->sin_addr.s_addr) >> 24 == IN_LOOPBACKNET;
}

namespace {

// Returns the address of one end of the socket `fd`: the local end if `get` is getsockname, and the
// remote end if `get` is getpeername.
std::string address_text(int fd, decltype(getsockname)& get) {
  sockaddr_storage address{};
  socklen_t bytes = sizeof(address);
  char host[NI_MAXHOST];
  char port[NI_MAXSERV];
  auto* generic = reinterpret_cast<sockaddr*>(&address);
  if (get(fd, generic, &bytes) != 0 ||
      getnameinfo(generic, bytes, host, sizeof(host), port, sizeof(port),
                  NI_NUMERICHOST | NI_NUMERICSERV) != 0) {
    return "?";
  }
  const bool v6 = address.ss_family == AF_INET6;
  return v6 ? fmt::format("[{}]:{}", host, port) : fmt::format("{}:{}", host, port);
}

}  // namespace

std::string local_address(int fd) { return address_text(fd, getsockname); }

std::string remote_address(int fd) { return address_text(fd, getpeername); }

std::string Connection::address() const { return remote_address(fd_); }

// The result of looking up a host name. The connection and the lookup thread share ownership of it,
// because the connection may be closed before the lookup ends.
struct Connection::Lookup {
  std::atomic<bool> done = false;  // the thread has finished, and no longer accesses this object
  Addresses list;
  std::string error;
  const addrinfo* next = nullptr;  // the next address to try; null: no more addresses
};

Connection::Connection(Loop& loop, ConnectionOwner& owner, GroupId group, uint64_t tag)
    : loop_(&loop), owner_(owner), group_(group), tag_(tag) {}

Connection::~Connection() { close(); }

std::string Connection::connect(const std::string& address, TlsTarget tls) {
  CHECK(!is_open());
  tls_ = tls;
  was_refused_ = false;
  is_host_unknown_ = false;
  std::string host;
  std::string port;
  std::string error = parse_address(address, host, port);
  if (!error.empty()) return error;
  const Addresses numeric = resolve(address, AI_NUMERICHOST, error);
  if (numeric == nullptr) return look_up(address);
  const int fd = start_connect(*numeric);
  was_refused_ = fd < 0 && errno == ECONNREFUSED;
  if (fd < 0) return errno_text(fmt::format("cannot connect to {}", address));
  begin(fd, EPOLLOUT);
  return {};
}

// Looks up the host name of `address` in a new thread, because a lookup could block the event loop
// for seconds.
std::string Connection::look_up(const std::string& address) {
  int ends[2];
  if (pipe2(ends, O_CLOEXEC | O_NONBLOCK) != 0) return errno_text("pipe");
  lookup_ = std::make_shared<Lookup>();
  // There is no socket until the DNS lookup has finished. Meanwhile, watch a pipe, through which
  // the lookup thread wakes the event loop when it is done.
  begin(ends[0], 0);
  try {
    std::thread([lookup = lookup_, address, end = ends[1]] {
      lookup->list = resolve(address, 0, lookup->error);
      lookup->next = lookup->list.get();
      lookup->done = true;
      // Closing this end of the pipe wakes the event loop.
      ::close(end);
    }).detach();
  } catch (const std::system_error& error) {
    ::close(ends[1]);
    close();
    return fmt::format("cannot start a thread to look up {}: {}", address, error.what());
  }
  return {};
}

// A host name may have several IP addresses. Starts to connect to the next one, with a new socket.
// Returns false if there are no more addresses.
bool Connection::try_next_address() {
  while (lookup_ != nullptr && lookup_->next != nullptr) {
    const int fd = start_connect(*std::exchange(lookup_->next, lookup_->next->ai_next));
    if (fd < 0) continue;
    loop_->unwatch(fd_, *this);
    ::close(fd_);
    begin(fd, EPOLLOUT);
    return true;
  }
  return false;
}

void Connection::begin(int fd, uint32_t events) {
  fd_ = fd;
  begun_at_ = monotonic_now();
  connected_ = false;
  events_ = events;
  loop_->watch(fd_, events_, *this);
}

void Connection::adopt(int fd, TlsCredentials* credentials) {
  set_stream_options(fd, kUnacknowledgedMs);
  adopt_stream(fd);
  if (credentials != nullptr) stream_.accept_tls(*credentials, origin());
}

void Connection::adopt_stream(int fd) {
  CHECK(!is_open());
  fd_ = fd;
  origin_ = origin_of(fd);
  connected_ = true;
  events_ = EPOLLIN;
  loop_->watch(fd_, events_, *this);
}

void Connection::close() {
  if (!is_open()) return;
  loop_->unwatch(fd_, *this);
  ::close(fd_);
  fd_ = -1;
  lookup_ = nullptr;
  stream_ = {};
  connected_ = false;
  reading_ = true;
  in_.clear();
  out_.clear();
  out_begin_ = 0;
}

void Connection::move_to(Loop& loop) {
  CHECK(is_open());
  loop_->unwatch(fd_, *this);
  loop_ = &loop;
  loop_->watch(fd_, events_, *this);
}

void Connection::close_with_error(const std::string& why) {
  tls_failure_ = stream_.tls_failure();
  close();
  owner_.on_broken(*this, why);
}

void Connection::queue(const Envelope& envelope, GroupId group) {
  if (is_open()) encode_frame(envelope, group, out_, version_);
}

void Connection::queue(const net::NetMessage& message) {
  if (is_open()) encode_net_frame(message, out_);
}

void Connection::queue_first(const net::NetMessage& message) {
  CHECK(is_open() && out_begin_ == 0);
  std::string first;
  encode_net_frame(message, first);
  out_.insert(0, first);
}

void Connection::set_watched_events(uint32_t events) {
  if (events_ == events) return;
  events_ = events;
  loop_->rewatch(fd_, events_, *this);
}

void Connection::send_early() {
  if (!is_connected() || queued_bytes() == 0) return;
  const ssize_t bytes = stream_.send(fd_, std::string_view(out_).substr(out_begin_));
  if (bytes > 0) out_begin_ += static_cast<size_t>(bytes);
}

bool Connection::flush() {
  if (!is_connected()) return true;
  while (out_begin_ < out_.size()) {
    const ssize_t bytes = stream_.send(fd_, std::string_view(out_).substr(out_begin_));
    if (bytes < 0 && errno == EINTR) continue;
    if (bytes < 0 && errno == EAGAIN) break;
    if (bytes < 0) {
      close_with_error(stream_.close_reason(bytes, "send"));
      return false;
    }
    out_begin_ += static_cast<size_t>(bytes);
  }
  if (out_begin_ == out_.size()) {
    out_begin_ = 0;
    out_.clear();
    if (out_.capacity() > kIdleSendBufferBytesMax) out_.shrink_to_fit();
    set_watched_events(EPOLLIN);
    return true;
  }
  // Erasing from the front of the buffer moves all remaining bytes, which is slow. So erase the
  // sent bytes only once they fill half of the buffer.
  if (out_begin_ > out_.size() / 2) {
    out_.erase(0, out_begin_);
    out_begin_ = 0;
  }
  set_watched_events(EPOLLIN | EPOLLOUT);
  return true;
}

void Connection::on_ready(uint32_t events) {
  if (!connected_ && events_ == 0) {
    CHECK(lookup_->done);
    is_host_unknown_ = !lookup_->error.empty();
    if (is_host_unknown_) return close_with_error(std::string(lookup_->error));
    if (!try_next_address()) close_with_error(errno_text("cannot connect"));
    return;
  }
  if (!connected_ && !stream_.has_tls()) {
    int error = 0;
    socklen_t bytes = sizeof(error);
    getsockopt(fd_, SOL_SOCKET, SO_ERROR, &error, &bytes);
    if (error != 0) {
      if (try_next_address()) return;
      was_refused_ = error == ECONNREFUSED;
      errno = error;
      return close_with_error(errno_text("cannot connect"));
    }
    if ((events & EPOLLOUT) != 0) on_socket_connected();
    return;
  }
  if ((events & EPOLLOUT) != 0 && !flush()) return;
  if ((events & (EPOLLIN | EPOLLHUP | EPOLLERR)) != 0) read_some();
}

void Connection::on_socket_connected() {
  origin_ = origin_of(fd_);
  lookup_ = nullptr;
  set_watched_events(EPOLLIN);
  if (tls_.credentials == nullptr) {
    on_established();
  } else {
    stream_.begin_tls(fd_, *tls_.credentials, tls_.node);
  }
}

void Connection::on_established() {
  connected_ = true;
  owner_.on_connected(*this);
}

void Connection::read_some() {
  // Most frames arrive complete. To avoid copying them, decode them directly in the receive buffer
  // of the stream.
  std::string_view rest;
  const size_t bytes_max = read_bytes_max_ == nullptr ? SIZE_MAX : *read_bytes_max_;
  const ssize_t received = stream_.receive(fd_, bytes_max, rest);
  const bool ended = received == 0 || (received < 0 && errno != EINTR && errno != EAGAIN);
  if (ended) return close_with_error(stream_.close_reason(received, "recv"));
  // If the TLS handshake has just finished, the connection is ready. No data can have arrived yet,
  // because the other side waits for our first message.
  if (!connected_ && !stream_.is_handshaking()) return on_established();
  if (rest.empty()) return;
  const bool in_place = in_.empty();
  if (!in_place) rest = in_.append(rest);
  std::string error;
  if (!dispatch_frames(rest, error)) return close_with_error(error);
  if (!is_open()) return;
  if (!reading_) rest = {};
  if (rest.empty()) {
    std::string().swap(in_);
  } else if (in_place) {
    in_.assign(rest);
  } else {
    in_.erase(0, in_.size() - rest.size());
    if (in_.capacity() > in_.size() + kSpareBytesMax) in_.shrink_to_fit();
  }
}

// Passes all complete frames at the beginning of `bytes` to the owner, and removes them from
// `bytes`. Returns false and sets `error` if a frame is invalid or too large.
bool Connection::dispatch_frames(std::string_view& bytes, std::string& error) {
  while (is_open() && reading_ && !bytes.empty()) {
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
    if (net) {
      owner_.on_net_message(*this, message_);
    } else {
      owner_.on_frame(*this, envelope_);
    }
  }
  return true;
}

}  // namespace tally
