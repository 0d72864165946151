#include "sim/process/socket.h"

#include <netinet/in.h>

#include <climits>

#include "sim/process/kernel.h"
#include "sim/world/sim_tcp.h"

namespace tally::sim::os {
namespace {

constexpr size_t kSocketBufferBytes = 212'992;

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

SocketName name_of(TcpAddress address) { return {kFirstMachineIp + address.ip, address.port}; }
bool is_file_name(const SocketName& name) { return !name.path.empty() && name.path[0] != '\0'; }
bool names_overlap(const SocketName& a, const SocketName& b) {
  return a.port == b.port && a.path == b.path && (a.ip == b.ip || a.ip == 0 || b.ip == 0);
}

}  // namespace

std::string ip_text(uint32_t ip) {
  return fmt::format("{}.{}.{}.{}", ip >> 24, ip >> 16 & 0xff, ip >> 8 & 0xff, ip & 0xff);
}

Sockets::Sockets(Kernel& kernel) : poller_(std::make_unique<TcpPoller>(*kernel.options.tcp)) {}
Sockets::~Sockets() = default;

void Sockets::poll() {
  std::vector<TcpPoller::Ready> ready;
  poller_->poll(ready);
  for (const TcpPoller::Ready& one : ready) {
    ++(*std::ranges::find(all_, one.socket, &Socket::wire_))->wire_edges_;
  }
}

Socket::Socket(Kernel& kernel, int socket_family, int socket_kind, int open_flags)
    : OpenFile(O_RDWR | (open_flags & O_NONBLOCK)),
      family(socket_family),
      kind(socket_kind),
      owner_pid(kernel.current->process->pid),
      kernel_(kernel),
      incoming_(std::make_shared<Queue>(Queue{.capacity = kSocketBufferBytes, .reader_count = 1})) {
  kernel_.sockets->all_.push_back(this);
}

Socket::~Socket() {
  std::erase(kernel_.sockets->all_, this);
  if (has_wire()) kernel_.options.tcp->close(wire_);
  incoming_->reader_count = 0;
  ++incoming_->writer_edges;
  incoming_->parcels.clear();
  if (!outgoing_ || !has_connections()) return;
  outgoing_->is_reset = incoming_->byte_count > 0;
  outgoing_->writer_count = 0;
  ++outgoing_->reader_edges;
}

// ---- Names

uint32_t Socket::own_ip() const { return kFirstMachineIp + kernel_.options.number; }

bool Socket::is_on_this_machine(uint32_t ip) const {
  return ip == 0 || ip == own_ip() || (ip >> 24 == 127 && ip >> 16 != kFirstMachineIp >> 16);
}

void Socket::bind(SocketName name) {
  require(local.port == 0 && local.path.empty(), EINVAL);
  require(is_on_this_machine(name.ip), EADDRNOTAVAIL);
  const auto is_taken = [&] {
    return std::ranges::any_of(kernel_.sockets->all_, [&](const Socket* other) {
      const auto both_have = [&](int option) {
        return options.contains({SOL_SOCKET, option}) &&
               other->options.contains({SOL_SOCKET, option});
      };
      return other->family == family && other->kind == kind && names_overlap(other->local, name) &&
             !both_have(SO_REUSEPORT) && (other->is_listening || !both_have(SO_REUSEADDR));
    });
  };
  if (is_file_name(name)) {
    const Process& process = *kernel_.current->process;
    const Found at = kernel_.files.find(process.directory, name.path, false);
    require(!at.inode, EADDRINUSE);
    kernel_.files.create(at, S_IFSOCK | (0777 & ~process.umask))->socket = weak_from_this();
  } else if (name.port != 0 || !name.path.empty()) {
    require(!is_taken(), EADDRINUSE);
  } else {
    constexpr int kPortCount = 20'000;
    for (int tries = 0; tries == 0 || is_taken(); ++tries) {
      require(tries < kPortCount, EADDRINUSE);
      name.port = static_cast<uint16_t>(41'000 + kernel_.sockets->port_count_++ % kPortCount);
    }
    if (family == AF_UNIX) name = {.path = '\0' + std::to_string(name.port)};
  }
  local = std::move(name);
}

Socket* Socket::find_receiver(const SocketName& name) const {
  FilePtr bound;
  if (is_file_name(name)) {
    bound = kernel_.files.existing(kernel_.current->process->directory, name.path)->socket.lock();
  }
  for (Socket* other : kernel_.sockets->all_) {
    if (other->family != family || other->kind != kind) continue;
    if (has_connections() && !other->is_listening) continue;
    if (is_file_name(name) ? other == bound.get() : names_overlap(other->local, name)) return other;
  }
  return nullptr;
}

// ---- Connections

void Socket::use_wire(TcpSocket wire) {
  wire_ = wire;
  kernel_.sockets->poller_->watch(wire, kTcpReadable | kTcpWritable | kTcpPeerEnded | kTcpEdge);
  if (is_listening) return;
  local = name_of(kernel_.options.tcp->local_address(wire));
  peer = name_of(kernel_.options.tcp->remote_address(wire));
  set_user_timeout(user_timeout_ms_);
}

void Socket::set_user_timeout(int timeout_ms) {
  user_timeout_ms_ = timeout_ms;
  if (has_wire() && timeout_ms > 0) kernel_.options.tcp->set_timeout(wire_, ms(timeout_ms));
}

void Socket::join(Socket& one, Socket& other) {
  for (const auto& [from, to] : {std::pair(&one, &other), std::pair(&other, &one)}) {
    from->outgoing_ = to->incoming_;
    from->outgoing_->writer_count = 1;
    from->peer = to->local;
    from->peer_pid = to->owner_pid;
    ++from->wire_edges_;
  }
}

void Socket::listen() {
  require(has_connections(), EOPNOTSUPP);
  require(!peer, EINVAL);
  if (is_listening) return;
  if (family == AF_INET && local.port == 0) bind({});
  // Of several listeners at one port, the first gets all connections.
  const bool is_first = family != AF_INET || find_receiver(local) == nullptr;
  require(is_first || options.contains({SOL_SOCKET, SO_REUSEPORT}), EADDRINUSE);
  is_listening = true;
  if (!is_first || family != AF_INET || (local.ip != 0 && local.ip != own_ip())) return;
  const SimTcp::Opened opened = kernel_.options.tcp->listen(kernel_.options.number, local.port);
  require(opened.status == TcpStatus::kOk, errno_of(opened.status));
  use_wire(opened.socket);
}

std::shared_ptr<Socket> Socket::accept() {
  require(is_listening, EINVAL);
  std::shared_ptr<Socket> accepted;
  if (!backlog_.empty()) {
    accepted = std::move(backlog_.front());
    backlog_.pop_front();
  } else if (has_wire()) {
    const SimTcp::Opened opened = kernel_.options.tcp->accept(wire_);
    if (opened.status == TcpStatus::kWouldBlock) return nullptr;
    require(opened.status == TcpStatus::kOk, errno_of(opened.status));
    accepted = std::make_shared<Socket>(kernel_, family, kind, 0);
    accepted->user_timeout_ms_ = user_timeout_ms_;
    accepted->use_wire(opened.socket);
  }
  if (accepted) accepted->options = options;
  return accepted;
}

void Socket::begin_connecting(const SocketName& name) {
  if (!is_on_this_machine(name.ip)) {
    kernel_.observer().on_connect(name.ip - kFirstMachineIp);
    const SimTcp::Opened opened = kernel_.options.tcp->connect(
        kernel_.options.number, {name.ip - kFirstMachineIp, name.port});
    require(opened.status == TcpStatus::kOk, errno_of(opened.status));
    return use_wire(opened.socket);
  }
  Socket* listener = find_receiver(name);
  if (listener == nullptr) {
    error_ = ECONNREFUSED;
    ++wire_edges_;
    return;
  }
  Socket& other =
      *listener->backlog_.emplace_back(std::make_shared<Socket>(kernel_, family, kind, 0));
  other.local = name;
  join(*this, other);
  peer_pid = listener->owner_pid;
  ++listener->wire_edges_;
}

int Socket::connect(SocketName name) {
  if (!is_connecting_) {
    require(!has_connections() || (!peer && !is_listening), EISCONN);
    if (family == AF_INET) {
      if (name.ip == 0) name.ip = INADDR_LOOPBACK;
      require(name.ip >> 24 == 127, ENETUNREACH);
      if (local.port == 0) bind({});
      if (local.ip == 0) local.ip = name.ip >> 16 == own_ip() >> 16 ? own_ip() : INADDR_LOOPBACK;
    }
    if (!has_connections()) {
      require(family != AF_UNIX || find_receiver(name) != nullptr, ECONNREFUSED);
      peer = name;
      return 0;
    }
    begin_connecting(name);
    is_connecting_ = true;
    if (family == AF_INET) return -EINPROGRESS;
  }
  if (has_wire() && kernel_.options.tcp->readiness(wire_) == 0) return -EALREADY;
  is_connecting_ = false;
  if (is_connected()) return 0;
  // The socket can be used for another try.
  const int error = take_error();
  if (has_wire()) kernel_.options.tcp->close(std::exchange(wire_, {}));
  peer.reset();
  has_reported_error_ = false;
  return error == 0 ? -ECONNABORTED : -error;
}

bool Socket::is_connected() const {
  if (!peer || !has_wire()) return peer.has_value();
  const SimTcp& tcp = *kernel_.options.tcp;
  return tcp.error(wire_) == TcpStatus::kOk && (!is_connecting_ || tcp.readiness(wire_) != 0);
}

void Socket::shutdown(int how) {
  require(how >= SHUT_RD && how <= SHUT_RDWR, EINVAL);
  SimTcp& tcp = *kernel_.options.tcp;
  ++wire_edges_;
  if (is_listening) {
    if (how == SHUT_WR) return;
    if (has_wire()) tcp.close(std::exchange(wire_, {}));
    backlog_.clear();
    is_listening = false;
    return;
  }
  require(is_connected(), ENOTCONN);
  if (how != SHUT_WR) incoming_->writer_count = 0;
  if (how != SHUT_WR && has_wire()) tcp.shutdown_receiving(wire_);
  if (how != SHUT_RD && has_wire()) tcp.shutdown(wire_);
  if (how == SHUT_RD || !outgoing_) return;
  outgoing_->writer_count = 0;
  ++outgoing_->reader_edges;
}

int Socket::pending_error() const {
  if (error_ != 0 || has_reported_error_) return error_;
  if (has_wire()) return errno_of(kernel_.options.tcp->error(wire_));
  return incoming_->is_reset ? ECONNRESET : 0;
}

int Socket::take_error() {
  const int error = pending_error();
  if (error != 0) has_reported_error_ = true;
  error_ = 0;
  return error;
}

// ---- Bytes

int64_t Socket::send_datagram(Parcel parcel, const SocketName* to) {
  const int64_t count = std::ssize(parcel.bytes);
  if (family != AF_UNIX && local.port == 0) bind({});
  if (family == AF_NETLINK) {
    for (std::string& answer : answer_netlink(kernel_, parcel.bytes, local.port)) {
      incoming_->push({std::move(answer)});
    }
    return count;
  }
  require(to != nullptr || peer, family == AF_UNIX ? ENOTCONN : EDESTADDRREQ);
  require(parcel.bytes.size() <= (family == AF_UNIX ? kSocketBufferBytes : 65'507), EMSGSIZE);
  const SocketName& name = to != nullptr ? *to : *peer;
  require(name.ip == 0 || name.ip >> 24 == 127, ENETUNREACH);
  if (!is_on_this_machine(name.ip)) kernel_.lack("UDP between machines", ENETUNREACH);
  std::shared_ptr<Queue> queue = outgoing_;
  if (const Socket* receiver = queue ? nullptr : find_receiver(name)) queue = receiver->incoming_;
  if (!queue || queue->reader_count == 0) {
    if (family == AF_UNIX) return -ECONNREFUSED;
    if (peer) error_ = ECONNREFUSED;
    ++wire_edges_;
    return count;
  }
  if (queue->room() == 0) return family == AF_UNIX ? -EAGAIN : count;
  parcel.sender = local;
  if (local.ip == 0) parcel.sender.ip = name.ip;
  queue->push(std::move(parcel));
  return count;
}

int64_t Socket::send(std::string_view bytes, std::vector<FilePtr> files, const SocketName* to) {
  if (has_wire() && peer) {
    if (is_connected()) is_connecting_ = false;
    const SimTcp::Moved moved = kernel_.options.tcp->send(wire_, bytes);
    if (moved.bytes > 0) kernel_.observer().on_sent(peer->ip - kFirstMachineIp, moved.bytes);
    if (moved.status == TcpStatus::kOk) return static_cast<int64_t>(moved.bytes);
    return moved.status == TcpStatus::kWouldBlock || take_error() != 0 ? -errno_of(moved.status)
                                                                       : -EPIPE;
  }
  if (const int error = family == AF_INET ? take_error() : 0) return -error;
  if (!has_connections()) return send_datagram({std::string(bytes), std::move(files)}, to);
  if (!outgoing_) return family == AF_UNIX ? -ENOTCONN : -EPIPE;
  if (outgoing_->writer_count == 0) return -EPIPE;
  if (outgoing_->reader_count == 0) {
    // TCP learns only from the answer to these bytes that nobody reads them.
    outgoing_->writer_count = 0;
    return family == AF_UNIX || incoming_->is_reset ? -EPIPE : std::ssize(bytes);
  }
  if (outgoing_->room() == 0) return -EAGAIN;
  if (kind == SOCK_STREAM) bytes = bytes.substr(0, outgoing_->room());
  if (!bytes.empty()) outgoing_->push({std::string(bytes), std::move(files)});
  return std::ssize(bytes);
}

int64_t Socket::receive(size_t count_max, bool peeks, Parcel& out) {
  if (has_wire() && peer) {
    SimTcp& tcp = *kernel_.options.tcp;
    if (peeks) out.bytes = tcp.peek(wire_).substr(0, count_max);
    const TcpStatus status = tcp.receive(wire_, peeks ? 0 : count_max, out.bytes).status;
    if (!out.bytes.empty()) kernel_.observer().on_received(peer->ip - kFirstMachineIp);
    if (!out.bytes.empty() || count_max == 0 || status == TcpStatus::kEnded)
      return std::ssize(out.bytes);
    return status == TcpStatus::kWouldBlock ? -EAGAIN : -take_error();
  }
  if (!incoming_->parcels.empty()) {
    out = kind == SOCK_STREAM ? incoming_->take_bytes(count_max, peeks)
                              : incoming_->take_parcel(peeks);
    return std::ssize(out.bytes);
  }
  if (const int error = take_error()) return -error;
  if (has_connections() && !peer) return -ENOTCONN;
  return has_connections() && incoming_->writer_count == 0 ? 0 : -EAGAIN;
}

int64_t Socket::read(size_t count_max, std::string& out) {
  if (count_max == 0) return 0;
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

uint32_t Socket::events() {
  uint32_t all = pending_error() != 0 ? POLLERR : 0;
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
  if (!has_connections() || incoming_->writer_count > 0) return all;
  if (outgoing_ || is_connecting_) all |= POLLIN | POLLRDHUP;
  const bool can_send = outgoing_ && outgoing_->writer_count > 0 && !incoming_->is_reset &&
                        (family == AF_INET || outgoing_->reader_count > 0);
  return can_send ? all : all | POLLHUP;
}

uint64_t Socket::edge_count(uint32_t wanted) {
  const bool counts_room = outgoing_ && (wanted & POLLOUT) != 0;
  return wire_edges_ + incoming_->reader_edges + (counts_room ? outgoing_->writer_edges : 0);
}

}  // namespace tally::sim::os
