// The calls for sockets: they translate between the program's memory and the class Socket.
#include <arpa/inet.h>
#include <linux/errqueue.h>
#include <linux/netlink.h>
#include <netinet/in.h>
#include <sys/un.h>

#include <cstring>

#include "sim/programs/process/calls/calls.h"
#include "sim/programs/process/sockets/interfaces.h"
#include "sim/programs/process/sockets/socket.h"

namespace tally::sim::os {
namespace {

// msghdr, with addresses in place of pointers.
struct MessageHeader {
  Address name;
  uint32_t name_size;
  Address vector;
  size_t vector_size;
  Address control;
  size_t control_size;
  int flags;
};

std::shared_ptr<Socket> socket_of(const Call& call, int number) {
  return call.file<Socket>(number, ENOTSOCK);
}

SocketName read_name(const Call& call, const Socket& socket, Address address, uint32_t size) {
  require(size >= sizeof(sa_family_t) && size <= sizeof(sockaddr_storage), EINVAL);
  const auto family = call.task.get<sa_family_t>(address);
  // With UDP, a socket of IPv6 also takes names of IPv4. getaddrinfo() of glibc relies on that.
  const bool needs_ipv6 = socket.is_ipv6 && (socket.kind != SOCK_DGRAM || family != AF_INET);
  require(!needs_ipv6 || size >= offsetof(sockaddr_in6, sin6_scope_id), EINVAL);
  require(family == (needs_ipv6 ? AF_INET6 : socket.family), EAFNOSUPPORT);
  SocketName name;
  if (needs_ipv6) {
    const auto ip = call.task.get<in6_addr>(address + offsetof(sockaddr_in6, sin6_addr));
    name = SocketName::from_ipv6(ip, ntohs(call.task.get<uint16_t>(address + sizeof family)));
    char text[INET6_ADDRSTRLEN];
    call.show(fmt::format("[{}]:{}", inet_ntop(AF_INET6, &ip, text, sizeof text), name.port));
  } else if (socket.family == AF_INET) {
    require(size >= sizeof(sockaddr_in), EINVAL);
    const auto given = call.task.get<sockaddr_in>(address);
    name = {ntohl(given.sin_addr.s_addr), ntohs(given.sin_port)};
    call.show(fmt::format("{}:{}", ip_text(name.ip), name.port));
  } else if (socket.family == AF_UNIX) {
    name.path = call.task.read(address + 2, size - 2);
    if (name.path[0] != '\0') name.path.resize(std::strlen(name.path.c_str()));
    call.show(name.path);
  }
  return name;
}

std::string name_bytes(const Socket& socket, const SocketName& name) {
  if (socket.is_ipv6)
    return std::string(bytes_of(sockaddr_in6{AF_INET6, htons(name.port), 0, name.to_ipv6(), 0}));
  if (socket.family == AF_INET) {
    return std::string(bytes_of(sockaddr_in{AF_INET, htons(name.port), {htonl(name.ip)}, {}}));
  }
  if (socket.family == AF_NETLINK)
    return std::string(bytes_of(sockaddr_nl{AF_NETLINK, 0, name.port, 0}));
  return std::string(bytes_of(sa_family_t{AF_UNIX}))
      .append(name.path)
      .append(name.path[0] != '\0', '\0');
}

// `size` is the address of the room that `out` has, and gets the room that is needed.
int give_name(const Call& call, std::string_view bytes, Address out, Address size) {
  if (out == 0) return 0;
  call.task.write(out, bytes.substr(0, call.task.get<uint32_t>(size)));
  call.give(size, static_cast<uint32_t>(bytes.size()));
  return 0;
}

std::shared_ptr<Socket> make_socket(const Call& call, int family, int type, int protocol) {
  const int kind = type & ~(SOCK_NONBLOCK | SOCK_CLOEXEC);
  const bool is_ip = family == AF_INET || family == AF_INET6;
  require(is_ip || family == AF_UNIX || family == AF_NETLINK, EAFNOSUPPORT);
  if (family == AF_NETLINK && protocol != 0) {
    throw Errno{-call.kernel.refuse("netlink beyond routing, such as sock_diag", EPROTONOSUPPORT)};
  }
  if (kind == SOCK_RAW && family != AF_NETLINK)
    throw Errno{-call.kernel.refuse("raw sockets", EPERM)};
  if (protocol == IPPROTO_UDPLITE || protocol == IPPROTO_ICMP || protocol == IPPROTO_ICMPV6)
    throw Errno{-call.kernel.refuse("ICMP and UDP-Lite", EPROTONOSUPPORT)};
  require(kind == SOCK_STREAM || kind == SOCK_DGRAM || !is_ip, ESOCKTNOSUPPORT);
  require(protocol == 0 || protocol == (kind == SOCK_STREAM ? IPPROTO_TCP : IPPROTO_UDP),
          EPROTONOSUPPORT);
  return std::make_shared<Socket>(call.kernel, family, kind, type);
}

int64_t sys_socketpair(const Call& call, int family, int type, int protocol, Address out) {
  require(family == AF_UNIX, EOPNOTSUPP);
  const auto one = make_socket(call, family, type, protocol);
  const auto other = make_socket(call, family, type, protocol);
  Socket::join(*one, *other);
  return call.give(out, std::array{call.process.add(one, type & SOCK_CLOEXEC),
                                   call.process.add(other, type & SOCK_CLOEXEC)});
}

int64_t sys_accept4(const Call& call, int number, Address name, Address size, int flags) {
  const auto listener = socket_of(call, number);
  return call.repeat_read(*listener, listener->blocks(), [=] {
    const std::shared_ptr<Socket> accepted = listener->accept();
    if (!accepted) return -EAGAIN;
    accepted->flags |= flags & O_NONBLOCK;
    give_name(call, name_bytes(*accepted, *accepted->peer), name, size);
    return call.process.add(accepted, flags & SOCK_CLOEXEC);
  });
}

int64_t sys_connect(const Call& call, int number, Address address, uint32_t size) {
  const auto socket = socket_of(call, number);
  if (socket->kind == SOCK_DGRAM && call.task.get<sa_family_t>(address) == AF_UNSPEC) {
    socket->disconnect();
    return 0;
  }
  const SocketName name = read_name(call, *socket, address, size);
  if (socket->family == AF_UNIX) {
    return call.repeat(socket->blocks(), socket->write_timeout_ns,
                       [=] { return socket->connect(name); });
  }
  const int first = socket->connect(name);
  if (!socket->blocks() || (first != -EINPROGRESS && first != -EALREADY)) return first;
  const int64_t result = call.repeat(true, socket->write_timeout_ns, [=] {
    const int next = socket->connect(name);
    return next == -EALREADY ? -EAGAIN : next;
  });
  if (result == kWaits) call.thread.wait->timeout_result = -EINPROGRESS;
  return result;
}

// ---- Bytes

int64_t send_buffers(const Call& call, int number, const Buffers& buffers, int flags, Address name,
                     uint32_t size, Parcel extras) {
  const auto socket = socket_of(call, number);
  if (flags & (MSG_OOB | MSG_FASTOPEN)) call.kernel.lack("MSG_OOB and MSG_FASTOPEN", EOPNOTSUPP);
  if ((flags & MSG_MORE) != 0 && socket->kind == SOCK_DGRAM)
    call.kernel.lack("MSG_MORE for UDP", EINVAL);
  std::optional<SocketName> to;
  if (name != 0 && size != 0 && socket->kind == SOCK_DGRAM)
    to = read_name(call, *socket, name, size);
  return write_all(call, socket, buffers.gather(call), flags, [=](std::string_view bytes) mutable {
    const int64_t result = socket->send(bytes, extras, to ? &*to : nullptr);
    if (result > 0) extras.files.clear();
    return result;
  });
}

// Reads a control message of the level IPPROTO_IP.
void read_ip_control(const Call& call, int type, Address data, size_t size, Parcel& extras) {
  if (type == IP_PKTINFO) {
    require(size == sizeof(in_pktinfo), EINVAL);
    extras.sender.ip = ntohl(call.task.get<in_pktinfo>(data).ipi_spec_dst.s_addr);
    return;
  }
  if (type == IP_RETOPTS) call.kernel.lack("options in the header of IP", EINVAL);
  require(type == IP_TTL || type == IP_TOS, EINVAL);
  require(size == sizeof(int) || (size == 1 && type == IP_TOS), EINVAL);
  const int value = size == 1 ? call.task.get<uint8_t>(data) : call.task.get<int>(data);
  require(value >= (type == IP_TTL ? 1 : 0) && value <= 255, EINVAL);
  (type == IP_TTL ? extras.ttl : extras.tos) = value;
}

void read_ipv6_control(const Call& call, int type, Address data, size_t size, Parcel& extras) {
  if (type == IPV6_PKTINFO) {
    require(size >= sizeof(in6_pktinfo), EINVAL);
    extras.sender = SocketName::from_ipv6(call.task.get<in6_addr>(data), 0);
    return;
  }
  if (type != IPV6_HOPLIMIT && type != IPV6_TCLASS)
    call.kernel.lack("options in the header of IP", EINVAL);
  require(size == sizeof(int), EINVAL);
  const int value = call.task.get<int>(data);
  require(value >= -1 && value <= 255, EINVAL);
  (type == IPV6_HOPLIMIT ? extras.ttl : extras.tos) = value;
}

int64_t sys_sendmsg(const Call& call, int number, Address address, int flags) {
  const auto socket = socket_of(call, number);
  const auto header = call.task.get<MessageHeader>(address);
  Parcel extras;
  for (size_t at = 0; at + sizeof(cmsghdr) <= header.control_size;) {
    const auto size = call.task.get<size_t>(header.control + at);
    require(size >= sizeof(cmsghdr) && size <= header.control_size - at, EINVAL);
    const auto [level, type] = call.task.get<std::array<int, 2>>(header.control + at + 8);
    if (level == IPPROTO_UDP) return call.kernel.refuse("UDP_SEGMENT", EINVAL);
    if (level == IPPROTO_IP && socket->family == AF_INET && socket->kind == SOCK_DGRAM) {
      read_ip_control(call, type, header.control + at + sizeof(cmsghdr), size - sizeof(cmsghdr),
                      extras);
    }
    if (level == IPPROTO_IPV6 && socket->is_ipv6 && socket->kind == SOCK_DGRAM) {
      read_ipv6_control(call, type, header.control + at + sizeof(cmsghdr), size - sizeof(cmsghdr),
                        extras);
    }
    const bool has_files = level == SOL_SOCKET && type == SCM_RIGHTS && socket->family == AF_UNIX;
    for (size_t i = sizeof(cmsghdr); has_files && i < size; i += 4) {
      extras.files.push_back(call.file(call.task.get<int>(header.control + at + i)));
    }
    at += CMSG_ALIGN(size);
  }
  return send_buffers(call, number, Buffers(call, header.vector, header.vector_size), flags,
                      header.name, header.name_size, std::move(extras));
}

// An error after the first message only ends the call.
int64_t sys_sendmmsg(const Call& call, int number, Address address, uint32_t count, int flags) {
  const bool blocks = socket_of(call, number)->blocks() && (flags & MSG_DONTWAIT) == 0;
  int64_t done = 0;
  for (; done < std::min<int64_t>(count, UIO_MAXIOV); address += sizeof(mmsghdr)) {
    try {
      const auto header = call.task.get<MessageHeader>(address);
      const size_t size = Buffers(call, header.vector, header.vector_size).size();
      const int64_t result = sys_sendmsg(call, number, address, flags | MSG_DONTWAIT);
      const bool is_short = result == -EAGAIN || (result >= 0 && std::cmp_less(result, size));
      if (is_short && blocks) call.kernel.lack("sendmmsg that waits", EAGAIN);
      require(result >= 0, static_cast<int>(-result));
      call.give(address + sizeof(MessageHeader), static_cast<uint32_t>(result));
      ++done;
      if (is_short) break;
    } catch (const Errno& error) {
      return done > 0 ? done : -error.value;
    }
  }
  return done;
}

// The error of a datagram that has come back, and who has reported it.
std::string error_bytes(const Socket& socket, const Parcel& parcel) {
  sock_extended_err error{};
  error.ee_errno = static_cast<uint32_t>(parcel.error);
  if (parcel.error == EMSGSIZE) {
    error.ee_origin = SO_EE_ORIGIN_LOCAL;
    error.ee_info = static_cast<uint32_t>(socket.mtu_towards(parcel.sender.ip));
    return std::string(bytes_of(error)).append(name_bytes(socket, {}).size(), '\0');
  }
  error.ee_origin = SO_EE_ORIGIN_ICMP;
  error.ee_type = error.ee_code = 3;  // the destination is unreachable, namely its port
  if (parcel.sender.version == IpVersion::k6) {
    error.ee_origin = SO_EE_ORIGIN_ICMP6;
    error.ee_type = 1;
    error.ee_code = 4;
  }
  return std::string(bytes_of(error)) +
         name_bytes(socket, {parcel.sender.ip, 0, parcel.sender.version});
}

// Completes the msghdr at `address`.
void give_control(const Call& call, const Socket& socket, Address address, const Parcel& parcel,
                  int flags, bool is_cut) {
  const auto header = call.task.get<MessageHeader>(address);
  int result_flags = is_cut ? MSG_TRUNC : 0;
  std::string control;
  const auto fits = [&](size_t size) {
    const bool has_room = control.size() + CMSG_LEN(size) <= header.control_size;
    if (!has_room) result_flags |= MSG_CTRUNC;
    return has_room;
  };
  const auto add = [&](int level, int type, std::string_view data) {
    if (!fits(data.size())) return;
    control.append(bytes_of(CMSG_LEN(data.size()))).append(bytes_of(std::array{level, type}));
    control.append(data).resize(std::min(CMSG_ALIGN(control.size()), header.control_size));
  };
  const auto add_if = [&](int level, int option, int type, const auto& value) {
    if (socket.kind == SOCK_DGRAM && socket.option(level, option) != 0)
      add(level, type, bytes_of(value));
  };
  const in_addr to{htonl(parcel.to_ip)};
  add_if(SOL_SOCKET, SO_TIMESTAMP, SCM_TIMESTAMP, to_timeval(parcel.wall_ns));
  add_if(SOL_SOCKET, SO_TIMESTAMPNS, SCM_TIMESTAMPNS, to_timespec(parcel.wall_ns));
  // The interfaces lo and eth0 have the numbers 1 and 2.
  const uint8_t interface = interface_with(call.kernel, parcel.to_ip).index;
  add_if(IPPROTO_IPV6, IPV6_RECVPKTINFO, IPV6_PKTINFO,
         in6_pktinfo{SocketName{parcel.to_ip, 0, parcel.sender.version}.to_ipv6(), interface});
  if (parcel.sender.version == IpVersion::k6) {
    add_if(IPPROTO_IPV6, IPV6_RECVHOPLIMIT, IPV6_HOPLIMIT, parcel.ttl);
    add_if(IPPROTO_IPV6, IPV6_RECVTCLASS, IPV6_TCLASS, parcel.tos);
  } else {
    add_if(IPPROTO_IP, IP_PKTINFO, IP_PKTINFO, in_pktinfo{interface, to, to});
    add_if(IPPROTO_IP, IP_RECVTTL, IP_TTL, parcel.ttl);
    add_if(IPPROTO_IP, IP_RECVTOS, IP_TOS, static_cast<uint8_t>(parcel.tos));
  }
  if (parcel.error != 0) {
    result_flags |= MSG_ERRQUEUE;
    add(socket.is_ipv6 ? SOL_IPV6 : SOL_IP, socket.is_ipv6 ? IPV6_RECVERR : IP_RECVERR,
        error_bytes(socket, parcel));
  }
  std::string numbers;
  for (const FilePtr& file : parcel.files) {
    if (!fits(numbers.size() + sizeof(int))) break;
    numbers += bytes_of(call.process.add(file, flags & MSG_CMSG_CLOEXEC));
  }
  if (!numbers.empty()) add(SOL_SOCKET, SCM_RIGHTS, numbers);
  call.task.write(header.control, control);
  call.give(address + offsetof(MessageHeader, control_size), control.size());
  call.give(address + offsetof(MessageHeader, flags), result_flags);
}

// `header` is the address of a msghdr, or 0.
int64_t receive_buffers(const Call& call, const std::shared_ptr<Socket>& socket,
                        const Buffers& buffers, int flags, Address name, Address name_size,
                        Address header) {
  if (flags & MSG_OOB) return -EINVAL;
  const bool blocks = socket->blocks() && (flags & MSG_DONTWAIT) == 0;
  const bool is_stream = socket->kind == SOCK_STREAM;
  const bool wants_all = blocks && is_stream && (flags & (MSG_WAITALL | MSG_PEEK)) == MSG_WAITALL;
  const size_t least = (flags & MSG_WAITALL) != 0
                           ? buffers.size()
                           : std::min(buffers.size(), socket->low_water_bytes());
  const auto got = std::make_shared<Parcel>();
  const auto finish = [=](int64_t result) -> int64_t {
    if (result < 0 && got->bytes.empty()) return result;
    const int64_t count = buffers.scatter(call, got->bytes);
    const bool is_named = !is_stream && (socket->family != AF_UNIX || !got->sender.path.empty());
    give_name(call, !is_named ? "" : name_bytes(*socket, got->sender), name, name_size);
    if (header != 0)
      give_control(call, *socket, header, *got, flags, count < std::ssize(got->bytes));
    return flags & MSG_TRUNC ? std::ssize(got->bytes) : count;
  };
  if (flags & MSG_ERRQUEUE) {
    *got = socket->take_returned_datagram().value_or(Parcel());
    return finish(got->error != 0 ? 0 : -EAGAIN);
  }
  const int64_t result = call.repeat_read(*socket, blocks, [=]() -> int64_t {
    if (blocks && !wants_all && socket->lacks_bytes(least)) return -EAGAIN;
    for (;;) {
      Parcel next;
      const int64_t count =
          socket->receive(buffers.size() - got->bytes.size(), flags & MSG_PEEK, next);
      if (count == -EAGAIN) return count;
      call.kernel.scheduler.note_movement();
      next.bytes.insert(0, got->bytes);
      *got = std::move(next);
      const bool is_complete = got->bytes.size() == buffers.size() || !got->files.empty();
      if (!wants_all || count <= 0 || is_complete) return finish(count);
    }
  });
  if (result == kWaits) call.thread.wait->on_give_up = finish;
  return result;
}

int64_t receive_message(const Call& call, const std::shared_ptr<Socket>& socket, Address address,
                        int flags) {
  const auto header = call.task.get<MessageHeader>(address);
  return receive_buffers(call, socket, Buffers(call, header.vector, header.vector_size), flags,
                         header.name, address + offsetof(MessageHeader, name_size), address);
}

// As in Linux, the timeout is looked at only after each message, and an error after the first one
// stays for the next call.
int64_t sys_recvmmsg(const Call& call, int number, Address address, uint32_t count, int flags,
                     Address timeout) {
  const auto socket = socket_of(call, number);
  const bool blocks = socket->blocks() && (flags & (MSG_DONTWAIT | MSG_ERRQUEUE)) == 0;
  const int64_t end_ns = call.deadline_ns(timeout);
  const auto done = std::make_shared<uint32_t>(0);
  const auto finish = [done](int64_t otherwise) { return *done > 0 ? *done : otherwise; };
  const int64_t result = call.repeat(blocks, socket->read_timeout_ns, [=]() -> int64_t {
    while (*done < count) {
      if (*done > 0 && (flags & MSG_ERRQUEUE) == 0 && socket->pending_error() != 0) break;
      const Address next = address + *done * sizeof(mmsghdr);
      const int64_t length = receive_message(call, socket, next, flags | MSG_DONTWAIT);
      if (length == -EAGAIN && blocks && (flags & MSG_WAITFORONE) == 0) return length;
      if (length < 0) return finish(length);
      call.give(next + sizeof(MessageHeader), static_cast<uint32_t>(length));
      ++*done;
      call.give(timeout, to_timespec(std::max<int64_t>(0, end_ns - call.kernel.now_ns())));
      if (call.kernel.now_ns() >= end_ns) break;
    }
    return *done;
  });
  if (result == kWaits) call.thread.wait->on_give_up = finish;
  return result;
}

}  // namespace

void add_socket_calls(CallTable& table) {
  table.add("socket", [](const Call& call, int family, int type, int protocol) {
    return call.process.add(make_socket(call, family, type, protocol), type & SOCK_CLOEXEC);
  });
  table.add("socketpair", sys_socketpair);
  table.add("bind", [](const Call& call, int number, Address name, uint32_t size) {
    const auto socket = socket_of(call, number);
    socket->bind(read_name(call, *socket, name, size));
    return 0;
  });
  table.add("listen", [](const Call& call, int number, int backlog) {
    socket_of(call, number)->listen(backlog);
    return 0;
  });
  table.add("accept4", sys_accept4);
  table.add("accept", [](const Call& call, int number, Address name, Address size) {
    return sys_accept4(call, number, name, size, 0);
  });
  table.add("connect", sys_connect);
  table.add("shutdown", [](const Call& call, int number, int how) {
    socket_of(call, number)->shutdown(how);
    return 0;
  });
  table.add("getsockname", [](const Call& call, int number, Address out, Address size) {
    const auto socket = socket_of(call, number);
    return give_name(call, name_bytes(*socket, socket->local), out, size);
  });
  table.add("getpeername", [](const Call& call, int number, Address out, Address size) {
    const auto socket = socket_of(call, number);
    require(socket->is_connected(), ENOTCONN);
    return give_name(call, name_bytes(*socket, *socket->peer), out, size);
  });
  table.add("sendto", [](const Call& call, int number, Address data, size_t count, int flags,
                         Address name, uint32_t size) {
    return send_buffers(call, number, {data, count}, flags, name, size, {});
  });
  table.add("sendmsg", sys_sendmsg);
  table.add("sendmmsg", sys_sendmmsg);
  table.add("recvfrom", [](const Call& call, int number, Address out, size_t count, int flags,
                           Address name, Address size) {
    return receive_buffers(call, socket_of(call, number), {out, count}, flags, name, size, 0);
  });
  table.add("recvmsg", [](const Call& call, int number, Address address, int flags) {
    return receive_message(call, socket_of(call, number), address, flags);
  });
  table.add("recvmmsg", sys_recvmmsg);
  table.add("setsockopt",
            [](const Call& call, int number, int level, int name, Address value, uint32_t size) {
              require(size <= kPageBytes, EINVAL);
              socket_of(call, number)->set_option(level, name, call.task.read(value, size));
              return 0;
            });
  table.add("getsockopt",
            [](const Call& call, int number, int level, int name, Address out, Address size) {
              const std::string value = socket_of(call, number)->option_bytes(level, name);
              return give_name(call, value.substr(0, call.task.get<uint32_t>(size)), out, size);
            });
}

}  // namespace tally::sim::os
