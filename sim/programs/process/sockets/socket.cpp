#include "sim/programs/process/sockets/socket.h"

#include <netinet/in.h>
#include <netinet/tcp.h>

#include <climits>

#include "core/check.h"
#include "sim/programs/process/sockets/name_server.h"
#include "sim/programs/process/sockets/socket_layer.h"
#include "sim/world/sim_tcp.h"
#include "sim/world/sim_udp.h"

namespace tally::sim::os {
namespace {

int errno_of(TcpStatus status) {
  switch (status) {
    case TcpStatus::kOk:
    case TcpStatus::kEnded: return 0;
    case TcpStatus::kWouldBlock: return EAGAIN;
    case TcpStatus::kRefused: return ECONNREFUSED;
    case TcpStatus::kReset: return ECONNRESET;
    case TcpStatus::kBrokenPipe: return EPIPE;
    case TcpStatus::kTimedOut: return ETIMEDOUT;
    case TcpStatus::kNoDescriptors: return ENFILE;
    case TcpStatus::kAddressInUse: return EADDRINUSE;
  }
  return EIO;
}

}  // namespace

Sockets::Sockets(SocketLayer& kernel)
    : loopback(kernel),
      kernel_(kernel),
      poller_(std::make_unique<TcpPoller>(*kernel.options.tcp)),
      port_count_(static_cast<uint16_t>(kernel.options.sibling * 1500)) {}
Sockets::~Sockets() = default;

void Sockets::poll() {
  std::vector<TcpPoller::Ready> ready;
  poller_->poll(ready);
  for (const TcpPoller::Ready& one : ready) ++by_wire_.at(one.socket)->own_edges_;
  receive_datagrams();
  loopback.deliver_due();
  std::erase_if(knocking_, [](Socket* socket) {
    if (socket->connect_locally(*socket->knocks_at_)) socket->knocks_at_.reset();
    return !socket->knocks_at_;
  });
}

Socket::Socket(SocketLayer& kernel, int socket_family, int socket_kind, int open_flags)
    : OpenFile(O_RDWR | (open_flags & O_NONBLOCK)),
      family(socket_family == AF_INET6 ? AF_INET : socket_family),
      is_ipv6(socket_family == AF_INET6),
      kind(socket_kind),
      owner_pid(kernel.has_caller() ? kernel.caller().pid : 0),
      kernel_(kernel),
      incoming_(std::make_shared<Queue>(Queue{.capacity = kSocketBufferBytes, .reader_count = 1})) {
  if (is_ipv6) asked_name_.version = local.version = IpVersion::kBoth;
  kernel_.sockets->all_.push_back(this);
  incoming_->reader_edges.files.push_back(this);
}

Socket::~Socket() {
  std::erase(kernel_.sockets->all_, this);
  std::erase(kernel_.sockets->knocking_, this);
  incoming_->reader_edges.files.clear();
  if (outgoing_) outgoing_->writer_edges.files.clear();
  if (has_udp_port()) kernel_.options.tcp->udp().unbind({kernel_.options.number, local.port});
  const bool resets =
      (family == AF_INET && linger_seconds() == 0) || is_queued_ || readable_bytes() > 0;
  // The end that closes first keeps its name for a minute, in FIN_WAIT2 and TIME_WAIT.
  if (family == AF_INET && has_connections() && is_connected() && !resets && !has_ephemeral_port_ &&
      (has_ended_first_ || (raw_events() & POLLRDHUP) == 0)) {
    kernel_.sockets->time_waits_[claim()] = kernel_.now_ns() + 60 * kSecondNs;
  }
  if (has_wire()) close_wire();
  incoming_->reader_count = 0;
  ++incoming_->writer_edges;
  incoming_->parcels.clear();
  if (!outgoing_ || !has_connections()) return;
  outgoing_->is_reset = resets;
  end_outgoing();
  if (resets) kernel_.sockets->loopback.deliver_all(*outgoing_);
}

void Socket::end_outgoing() {
  const bool was_open = std::exchange(outgoing_->writer_count, 0) > 0;
  if (was_open && family == AF_INET) return kernel_.sockets->loopback.send(outgoing_, std::nullopt);
  ++outgoing_->reader_edges;
}

// ---- Connections

void Socket::use_wire(TcpSocket wire) {
  CHECK(!has_wire());
  wire_ = wire;
  kernel_.sockets->by_wire_[wire] = this;
  if (!is_listening) {
    const Addresses& all = kernel_.options.addresses;
    const TcpAddress remote = kernel_.options.tcp->remote_address(wire);
    local = {all.own_ip_towards(remote.ip), kernel_.options.tcp->local_address(wire).port};
    peer = {all.ip_of(remote.ip), remote.port};
  }
  apply_options();
  kernel_.sockets->poller_->watch(wire, kTcpReadable | kTcpWritable | kTcpPeerEnded | kTcpEdge);
}

bool Socket::lacks_neighbour() const {
  if (!peer) return false;
  const std::optional<uint32_t> machine = kernel_.options.tcp->remote_machine(wire_);
  return machine ? !kernel_.options.tcp->has_interface(*machine)
                 : kernel_.options.addresses.is_vacant(peer->ip);
}

int Socket::error_of(TcpStatus status) const {
  return status == TcpStatus::kTimedOut && lacks_neighbour() ? EHOSTUNREACH : errno_of(status);
}

void Socket::close_wire() {
  const size_t erased_count = kernel_.sockets->by_wire_.erase(wire_);
  CHECK(erased_count == 1);
  if (linger_seconds() == 0) return kernel_.options.tcp->abort(std::exchange(wire_, {}));
  kernel_.options.tcp->close(std::exchange(wire_, {}));
}

void Socket::join(Socket& one, Socket& other) {
  for (const auto& [from, to] : {std::pair(&one, &other), std::pair(&other, &one)}) {
    from->outgoing_ = to->incoming_;
    from->outgoing_->writer_count = 1;
    from->outgoing_->writer_edges.files = {from};
    from->apply_options();
    from->peer = to->local;
    from->peer_pid = to->owner_pid;
    ++from->own_edges_;
  }
}

void Socket::listen(int backlog) {
  constexpr uint32_t kBacklogMax = 4096;  // somaxconn
  require(has_connections(), EOPNOTSUPP);
  require(!peer, EINVAL);
  // Linux takes one more than it is told.
  backlog_max_ = std::min(static_cast<uint32_t>(backlog), kBacklogMax) + 1;
  if (is_listening) return apply_options();
  if (family == AF_INET && local.port == 0) bind(local);
  const bool shares = option(SOL_SOCKET, SO_REUSEPORT) != 0;
  const bool needs_wire = family == AF_INET && local.version != IpVersion::k6 &&
                          (local.ip == 0 || kernel_.options.addresses.is_own(local.ip));
  for (const Socket* other : kernel_.sockets->all_) {
    if (family != AF_INET || !other->is_listening || !other->local.overlaps(local)) continue;
    require(shares && other->option(SOL_SOCKET, SO_REUSEPORT) != 0, EADDRINUSE);
    if (needs_wire && other->has_wire() && other->local.ip != local.ip) {
      kernel_.lack("listeners that share a port at different addresses", EADDRINUSE);
    }
  }
  is_listening = true;
  if (!needs_wire) return;
  const SimTcp::Opened opened =
      kernel_.options.tcp->listen(kernel_.options.number, local.port, shares);
  require(opened.status == TcpStatus::kOk, errno_of(opened.status));
  use_wire(opened.socket);
}

std::shared_ptr<Socket> Socket::accept() {
  require(is_listening, EINVAL);
  std::shared_ptr<Socket> accepted;
  if (!backlog_.empty()) {
    accepted = std::move(backlog_.front());
    backlog_.pop_front();
    CHECK(accepted->is_queued_);
    accepted->is_queued_ = false;
  } else if (has_wire()) {
    const SimTcp::Opened opened = kernel_.options.tcp->accept(wire_);
    if (opened.status == TcpStatus::kWouldBlock) return nullptr;
    require(opened.status == TcpStatus::kOk, errno_of(opened.status));
    accepted = std::make_shared<Socket>(kernel_, domain(), kind, 0);
    accepted->options_ = options_;
    accepted->use_wire(opened.socket);
    kernel_.observer().on_accept();
  }
  return accepted;
}

// Returns false if a Unix socket must try again.
bool Socket::begin_connecting(const SocketName& name) {
  if (!is_on_this_machine(name.ip)) {
    kernel_.observer().on_connect(kernel_.options.addresses.machine_at(name.ip));
    const SimTcp::Opened opened = kernel_.options.tcp->connect(
        kernel_.options.number, {kernel_.options.addresses.machine_at(name.ip), name.port},
        local.port);
    require(opened.status == TcpStatus::kOk, errno_of(opened.status));
    use_wire(opened.socket);
    return true;
  }
  if (connect_locally(name)) return true;
  if (family != AF_INET) return false;
  knocks_at_ = name;
  kernel_.sockets->knocking_.push_back(this);
  return true;
}

bool Socket::connect_locally(const SocketName& name) {
  Socket* listener = find_receiver(name, local);
  if (listener == nullptr) {
    error_ = ECONNREFUSED;
    ++own_edges_;
    return true;
  }
  if (listener->backlog_.size() >= listener->backlog_max_) return false;
  Socket& other = *listener->backlog_.emplace_back(
      std::make_shared<Socket>(kernel_, listener->domain(), kind, 0));
  other.local = name;
  other.is_queued_ = true;
  other.options_ = listener->options_;
  join(*this, other);
  peer_pid = listener->owner_pid;
  ++listener->own_edges_;
  return true;
}

int Socket::connect(SocketName name) {
  if (!is_connecting_) {
    require(!has_connections() || (!peer && !is_listening), EISCONN);
    if (family == AF_INET) {
      if (name.ip == 0 && local.version == IpVersion::k4) name.version = local.version;
      if (name.ip == 0) name.ip = INADDR_LOOPBACK;
      require_version(name);
      if (has_connections() && is_name_server(kernel_, name))
        kernel_.lack("DNS over TCP", ECONNREFUSED);
      // Programs connect a socket of UDP to any public address, to learn their own.
      if (has_connections() || !kernel_.options.names) require_route(local.ip, name.ip);
      has_ephemeral_port_ |= local.port == 0;
      if (local.port == 0) bind(local);
      local.version = name.version;
      const Addresses& all = kernel_.options.addresses;
      if (local.ip == 0) {
        local.ip = all.is_loopback(name.ip) ? INADDR_LOOPBACK
                   : all.is_own(name.ip)    ? name.ip
                                            : all.own_ip_towards(all.machine_at(name.ip));
      }
    }
    if (!has_connections()) {
      require(family != AF_UNIX || find_receiver(name) != nullptr, ECONNREFUSED);
      peer = name;
      return 0;
    }
    if (!begin_connecting(name)) return -EAGAIN;
    is_connecting_ = true;
    if (family == AF_INET) return -EINPROGRESS;
  }
  if (knocks_at_ || (has_wire() && kernel_.options.tcp->readiness(wire_) == 0)) return -EALREADY;
  is_connecting_ = false;
  if (is_connected()) return 0;
  // The socket can be used for another try.
  const int error = take_error();
  if (has_wire()) close_wire();
  peer.reset();
  local.ip = asked_name_.ip;  // the next try may take another route
  local.version = asked_name_.version;
  has_reported_error_ = false;
  return error == 0 ? -ECONNABORTED : -error;
}

bool Socket::is_connected() const {
  if (!peer || !has_wire()) return peer.has_value();
  const SimTcp& tcp = *kernel_.options.tcp;
  return tcp.error(wire_) == TcpStatus::kOk && (!is_connecting_ || tcp.readiness(wire_) != 0);
}

int Socket::tcp_state() {
  if (is_listening) return TCP_LISTEN;
  const uint32_t ready = raw_events();
  if (!is_connected()) return is_connecting_ && ready == 0 ? TCP_SYN_SENT : TCP_CLOSE;
  if (ready & POLLHUP) return TCP_CLOSE;
  if (ready & POLLRDHUP) return TCP_CLOSE_WAIT;
  return has_ended_first_ ? TCP_FIN_WAIT2 : TCP_ESTABLISHED;
}

void Socket::shutdown(int how) {
  require(how >= SHUT_RD && how <= SHUT_RDWR, EINVAL);
  SimTcp& tcp = *kernel_.options.tcp;
  ++own_edges_;
  if (is_listening) {
    if (how == SHUT_WR) return;
    if (has_wire()) close_wire();
    backlog_.clear();
    is_listening = false;
    return;
  }
  if (!has_connections()) {
    // Linux reports the error, and still wakes those who wait. Programs stop threads in this way.
    has_stopped_reading_ |= how != SHUT_WR;
    has_stopped_sending_ |= how != SHUT_RD;
    return require(peer || family == AF_UNIX, ENOTCONN);
  }
  require(is_connected(), ENOTCONN);
  has_ended_first_ |= how != SHUT_RD && (raw_events() & POLLRDHUP) == 0;
  has_stopped_reading_ |= how != SHUT_WR;
  // Only with a Unix socket does the other end notice this.
  if (how != SHUT_WR && family == AF_UNIX) incoming_->writer_count = 0;
  if (how != SHUT_WR && has_wire()) tcp.shutdown_receiving(wire_);
  if (how != SHUT_RD && has_wire()) tcp.shutdown(wire_);
  if (how != SHUT_RD && outgoing_) end_outgoing();
}

int Socket::pending_error() const {
  if (error_ != 0 || has_reported_error_) return error_;
  if (has_wire()) {
    SimTcp& tcp = *kernel_.options.tcp;
    // A reset after the other end's orderly close counts as a broken pipe.
    return tcp.error(wire_) == TcpStatus::kOk ? 0 : error_of(tcp.send(wire_, {}).status);
  }
  return incoming_->is_reset ? ECONNRESET : 0;
}

int Socket::take_error() {
  const int error = pending_error();
  if (error != 0) has_reported_error_ = true;
  error_ = 0;
  return error;
}

// ---- Bytes

int64_t Socket::send(std::string_view bytes, Parcel extras, const SocketName* to) {
  if (has_wire() && peer) {
    if (is_connected()) {
      kernel_.before_transfer("send", wire_, send_count_);
      is_connecting_ = false;
    }
    const SimTcp::Moved moved = kernel_.options.tcp->send(wire_, bytes);
    if (moved.bytes > 0)
      kernel_.observer().on_sent(kernel_.options.addresses.machine_at(peer->ip), moved.bytes);
    if (moved.status == TcpStatus::kOk) return static_cast<int64_t>(moved.bytes);
    return moved.status == TcpStatus::kWouldBlock || take_error() != 0 ? -error_of(moved.status)
                                                                       : -EPIPE;
  }
  if (knocks_at_) return -EAGAIN;
  if (has_stopped_sending_) return -EPIPE;
  if (const int error = family == AF_INET ? take_error() : 0) return -error;
  if (!has_connections()) {
    extras.bytes = bytes;
    return send_datagram(std::move(extras), to);
  }
  if (!outgoing_) return family == AF_UNIX ? -ENOTCONN : -EPIPE;
  if (outgoing_->writer_count == 0) return -EPIPE;
  if (outgoing_->reader_count == 0) {
    // TCP learns only from the answer to these bytes that nobody reads them.
    kernel_.sockets->loopback.deliver_all(*incoming_);
    outgoing_->writer_count = 0;
    ++own_edges_;
    if (family == AF_UNIX || incoming_->is_reset) return -EPIPE;
    error_ = EPIPE;
    return std::ssize(bytes.substr(0, outgoing_->capacity));
  }
  if (outgoing_->room() == 0) return -EAGAIN;
  if (kind == SOCK_STREAM) bytes = bytes.substr(0, outgoing_->room());
  if (bytes.empty()) return 0;
  if (family != AF_INET) {
    outgoing_->push({std::string(bytes), std::move(extras.files)});
    return std::ssize(bytes);
  }
  for (size_t at = 0; at < bytes.size(); at += kLoopbackSegmentBytes)
    kernel_.sockets->loopback.send(outgoing_,
                                   Parcel{std::string(bytes.substr(at, kLoopbackSegmentBytes))});
  return std::ssize(bytes);
}

int64_t Socket::receive(size_t count_max, bool peeks, Parcel& out) {
  if (has_wire() && peer) {
    SimTcp& tcp = *kernel_.options.tcp;
    if (is_connected() && (blocks() || readable_bytes() > 0))
      kernel_.before_transfer("receive", wire_, receive_count_);
    if (peeks) out.bytes = tcp.peek(wire_).substr(0, count_max);
    const TcpStatus status = tcp.receive(wire_, peeks ? 0 : count_max, out.bytes).status;
    if (!out.bytes.empty())
      kernel_.observer().on_received(kernel_.options.addresses.machine_at(peer->ip));
    if (!out.bytes.empty() || count_max == 0 || status == TcpStatus::kEnded)
      return std::ssize(out.bytes);
    return status == TcpStatus::kWouldBlock ? -EAGAIN : -take_error();
  }
  // UDP reports an error before what has arrived.
  if (has_udp_port() && error_ != 0) return -take_error();
  if (!incoming_->parcels.empty()) {
    out = kind == SOCK_STREAM ? incoming_->take_bytes(count_max, peeks)
                              : incoming_->take_parcel(peeks);
    return std::ssize(out.bytes);
  }
  if (error_ == EPIPE) return 0;  // the end came before it
  if (const int error = take_error()) return -error;
  if (has_stopped_reading_ && (has_connections() || blocks())) return 0;
  if (has_connections() && !peer) return knocks_at_ ? -EAGAIN : -ENOTCONN;
  return has_connections() && incoming_->has_ended() ? 0 : -EAGAIN;
}

int64_t Socket::read(size_t count_max, std::string& out) {
  if (count_max == 0) return 0;
  if (blocks() && lacks_bytes(std::min(count_max, low_water_bytes()))) return -EAGAIN;
  Parcel parcel;
  const int64_t result = receive(count_max, false, parcel);
  out = parcel.bytes.substr(0, count_max);
  return std::min(result, std::ssize(out));
}

size_t Socket::readable_bytes() const {
  if (has_wire()) return kernel_.options.tcp->peek(wire_).size();
  if (has_connections() || incoming_->parcels.empty()) return incoming_->byte_count;
  return incoming_->parcels.front().bytes.size();
}

bool Socket::lacks_bytes(size_t count) {
  if (count <= 1 || kind != SOCK_STREAM) return false;
  // More than the buffer holds can never come.
  const size_t ready = readable_bytes();
  return ready > 0 && ready < std::min(count, buffer_bytes(SO_RCVBUF)) &&
         (raw_events() & (POLLRDHUP | POLLHUP | POLLERR)) == 0;
}

size_t Socket::unsent_bytes() const {
  if (!is_connected()) return 0;
  if (has_wire()) return kernel_.options.tcp->unacknowledged_bytes(wire_);
  if (!outgoing_ || outgoing_->reader_count == 0) return 0;
  // Half of a queue stands for the other end's buffer. Unix sockets have none.
  const size_t received = family == AF_UNIX ? 0 : outgoing_->capacity / 2;
  return outgoing_->late_bytes + outgoing_->byte_count - std::min(outgoing_->byte_count, received);
}

uint32_t Socket::events() {
  // As in Linux, poll() knows the low-water mark only for TCP.
  const bool is_low = family == AF_INET && lacks_bytes(low_water_bytes());
  return raw_events() & ~(is_low ? uint32_t{POLLIN} : 0);
}

uint32_t Socket::raw_events() {
  if (knocks_at_) return 0;
  uint32_t all = pending_error() != 0 || !returned_datagrams_.empty() ? POLLERR : 0;
  if (!backlog_.empty() || !incoming_->parcels.empty()) all |= POLLIN;
  if (has_wire()) {
    const TcpEvents ready = kernel_.options.tcp->readiness(wire_);
    if (ready & kTcpReadable) all |= POLLIN;
    if (ready & kTcpWritable) all |= POLLOUT;
    if (ready & kTcpPeerEnded) all |= POLLRDHUP;
    return ready & kTcpBroken ? all | POLLHUP : all;
  }
  if (is_listening) return all;
  if (!outgoing_ || outgoing_->room() >= PIPE_BUF || outgoing_->reader_count == 0) all |= POLLOUT;
  if (has_stopped_reading_) all |= POLLIN | POLLRDHUP | (has_stopped_sending_ ? POLLHUP : 0);
  if (!has_connections() || (!incoming_->has_ended() && !has_stopped_reading_)) return all;
  if (outgoing_ || is_connecting_) all |= POLLIN | POLLRDHUP;
  const bool can_send = outgoing_ && outgoing_->writer_count > 0 && !incoming_->is_reset &&
                        (family == AF_INET || outgoing_->reader_count > 0);
  return can_send ? all : all | POLLHUP;
}

uint64_t Socket::edge_count(uint32_t wanted) {
  const bool counts_room = outgoing_ && (wanted & POLLOUT) != 0;
  return own_edges_.count + incoming_->reader_edges.count +
         (counts_room ? outgoing_->writer_edges.count : 0);
}

}  // namespace tally::sim::os
