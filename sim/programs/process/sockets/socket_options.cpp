// The options of socket(7), tcp(7), udp(7), ip(7) and ipv6(7). Each one acts, or cannot matter, or
// is refused by its name.
#include <linux/netlink.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <netinet/udp.h>

#include <climits>
#include <cstring>

#include "sim/programs/process/sockets/socket.h"
#include "sim/programs/process/sockets/socket_layer.h"
#include "sim/world/sim_tcp.h"

namespace tally::sim::os {
namespace {

// An option whose value is a number. The defaults and bounds are those of Linux.
struct NumberOption {
  int level;
  int name;
  int initial = 0;
  int least = INT_MIN;
  int most = INT_MAX;
  bool is_flag = false;
};

constexpr NumberOption flag(int level, int name, int initial = 0) {
  return {.level = level, .name = name, .initial = initial, .is_flag = true};
}

constexpr NumberOption kNumberOptions[] = {
    // These act.
    flag(SOL_SOCKET, SO_REUSEADDR),
    flag(SOL_SOCKET, SO_REUSEPORT),
    flag(SOL_SOCKET, SO_KEEPALIVE),
    {SOL_SOCKET, SO_SNDBUF},
    {SOL_SOCKET, SO_RCVBUF},
    {SOL_SOCKET, SO_RCVLOWAT, 1},
    flag(SOL_SOCKET, SO_TIMESTAMP),
    flag(SOL_SOCKET, SO_TIMESTAMPNS),
    {IPPROTO_TCP, TCP_KEEPIDLE, 7200, 1, 32767},
    {IPPROTO_TCP, TCP_KEEPINTVL, 75, 1, 32767},
    {IPPROTO_TCP, TCP_KEEPCNT, 9, 1, 127},
    {IPPROTO_TCP, TCP_SYNCNT, 6, 1, 127},
    {IPPROTO_TCP, TCP_USER_TIMEOUT, 0, 0},
    flag(IPPROTO_IP, IP_FREEBIND),
    flag(IPPROTO_IP, IP_PKTINFO),
    flag(IPPROTO_IP, IP_RECVERR),
    flag(IPPROTO_IP, IP_RECVTOS),
    flag(IPPROTO_IP, IP_RECVTTL),
    {IPPROTO_IP, IP_TOS},
    {IPPROTO_IP, IP_TTL, 64, 1, 255},
    {IPPROTO_IP, IP_MTU_DISCOVER, IP_PMTUDISC_WANT, IP_PMTUDISC_DONT, IP_PMTUDISC_OMIT},
    flag(IPPROTO_IPV6, IPV6_V6ONLY),
    flag(IPPROTO_IPV6, IPV6_RECVERR),
    flag(IPPROTO_IPV6, IPV6_RECVPKTINFO),
    flag(IPPROTO_IPV6, IPV6_RECVHOPLIMIT),
    flag(IPPROTO_IPV6, IPV6_RECVTCLASS),
    {IPPROTO_IPV6, IPV6_TCLASS, 0, 0, 255},
    {IPPROTO_IPV6, IPV6_UNICAST_HOPS, 64, 0, 255},
    // These only decide when bytes travel, and in which packets. The seed decides that here.
    {SOL_SOCKET, SO_PRIORITY},
    {SOL_SOCKET, SO_BUSY_POLL, 0, 0},
    {SOL_SOCKET, SO_INCOMING_CPU},
    {SOL_SOCKET, SO_MAX_PACING_RATE, -1},
    flag(IPPROTO_TCP, TCP_NODELAY),
    flag(IPPROTO_TCP, TCP_CORK),
    flag(IPPROTO_TCP, TCP_QUICKACK, 1),
    {IPPROTO_TCP, TCP_DEFER_ACCEPT},
    {IPPROTO_TCP, TCP_MAXSEG, 1460, 88, 32767},
    {IPPROTO_TCP, TCP_WINDOW_CLAMP},
    {IPPROTO_TCP, TCP_NOTSENT_LOWAT},
    {IPPROTO_TCP, TCP_LINGER2, 60},
    {IPPROTO_TCP, TCP_FASTOPEN, 0, 0},
    {IPPROTO_TCP, TCP_FASTOPEN_CONNECT, 0, 0, 1},
    {IPPROTO_TCP, TCP_THIN_LINEAR_TIMEOUTS, 0, 0, 1},
    flag(IPPROTO_IP, IP_BIND_ADDRESS_NO_PORT),
    flag(IPPROTO_IPV6, IPV6_DONTFRAG),
    {IPPROTO_IPV6, IPV6_MTU_DISCOVER, IPV6_PMTUDISC_WANT, IPV6_PMTUDISC_DONT, IPV6_PMTUDISC_OMIT},
    // These concern what the network does not have: routers, checksums that fail, broadcast,
    // multicast and urgent data.
    flag(SOL_SOCKET, SO_DONTROUTE),
    flag(SOL_SOCKET, SO_NO_CHECK),
    flag(SOL_SOCKET, SO_BROADCAST),
    flag(SOL_SOCKET, SO_OOBINLINE),
    {SOL_SOCKET, SO_BSDCOMPAT},
    {IPPROTO_IP, IP_MINTTL, 0, 0, 255},
    {IPPROTO_IP, IP_MULTICAST_TTL, 1, 0, 255},
    flag(IPPROTO_IP, IP_MULTICAST_LOOP, 1),
    {IPPROTO_IP, IP_MULTICAST_ALL, 1, 0, 1},
    {IPPROTO_IP, IP_MULTICAST_IF},
    {IPPROTO_IPV6, IPV6_MULTICAST_HOPS, 1, 0, 255},
    {IPPROTO_IPV6, IPV6_MULTICAST_LOOP, 1, 0, 1},
    flag(IPPROTO_IPV6, IPV6_MULTICAST_ALL, 1),
    {IPPROTO_IPV6, IPV6_MULTICAST_IF},
};

const NumberOption* number_option(int level, int name) {
  for (const NumberOption& one : kNumberOptions) {
    if (one.level == level && one.name == name) return &one;
  }
  return nullptr;
}

template <class T>
T value_in(std::string_view bytes) {
  require(bytes.size() >= sizeof(T), EINVAL);
  T value;
  std::memcpy(&value, bytes.data(), sizeof value);
  return value;
}

std::string text_of(const auto& value) { return std::string(bytes_of(value)); }

// Tests write a megabyte before they read, or make buffers small in order to fill them. So they get
// about what Linux holds, which lets one segment of TCP exceed any buffer.
size_t workstation_capacity(const Queue& queue, int family) {
  const size_t sending = queue.send_buffer_bytes;
  const size_t receiving = queue.receive_buffer_bytes;
  if (family == AF_UNIX) return sending != 0 ? sending : kSocketBufferBytes;
  return std::max((sending != 0 ? sending : 2'500'000) + (receiving != 0 ? receiving : 131'072),
                  kLoopbackSegmentBytes);
}

[[noreturn]] void refuse_option(SocketLayer& kernel, int level, int name) {
  const std::string what = fmt::format("the socket option {} of the level {}", name, level);
  throw Errno{-kernel.refuse(what, ENOPROTOOPT)};
}

}  // namespace

int Socket::option(int level, int name) const {
  const auto set = options_.find({level, name});
  return set != options_.end() ? value_in<int>(set->second) : number_option(level, name)->initial;
}

std::optional<int64_t> Socket::linger_seconds() const {
  const auto set = options_.find({SOL_SOCKET, SO_LINGER});
  if (set == options_.end() || value_in<linger>(set->second).l_onoff == 0) return std::nullopt;
  return static_cast<uint32_t>(value_in<linger>(set->second).l_linger);
}

size_t Socket::low_water_bytes() const {
  const auto set = options_.find({SOL_SOCKET, SO_RCVLOWAT});
  return set == options_.end() ? 1 : static_cast<uint32_t>(value_in<int>(set->second));
}

// `name` is SO_SNDBUF or SO_RCVBUF.
size_t Socket::buffer_bytes(int name) const {
  if (const int asked = option(SOL_SOCKET, name)) return static_cast<size_t>(asked);
  if (family != AF_INET || !has_connections()) return kSocketBufferBytes;
  if (outgoing_) return kSocketBufferBytes / 2;
  return kernel_.options.tcp->default_buffer_bytes(kernel_.options.number, wire_);
}

void Socket::apply_options() {
  const auto asked = [&](int name) { return static_cast<size_t>(option(SOL_SOCKET, name)); };
  const auto timeout_ns = [&](int name) {
    const auto set = options_.find({SOL_SOCKET, name});
    return set == options_.end() ? 0 : to_ns(value_in<timeval>(set->second));
  };
  read_timeout_ns = timeout_ns(SO_RCVTIMEO);
  write_timeout_ns = timeout_ns(SO_SNDTIMEO);
  // Within a machine, one queue stands for the buffers of both ends, and never shrinks.
  const size_t ends = family == AF_INET && has_connections() ? 2 : 1;
  incoming_->capacity = std::max(incoming_->capacity, ends * asked(SO_RCVBUF));
  if (outgoing_) outgoing_->capacity = std::max(outgoing_->capacity, ends * asked(SO_SNDBUF));
  if (kernel_.policies().has_workstation_defaults && outgoing_ && kind == SOCK_STREAM) {
    incoming_->receive_buffer_bytes = asked(SO_RCVBUF);
    outgoing_->send_buffer_bytes = asked(SO_SNDBUF);
    for (Queue* queue : {incoming_.get(), outgoing_.get()})
      queue->capacity = workstation_capacity(*queue, family);
  }
  tell_watchers();
  if (!has_wire()) return;
  const auto seconds = [&](int name) { return std::chrono::seconds(option(IPPROTO_TCP, name)); };
  // Linux doubles its pause from one second, and by default repeats bytes for 924 seconds.
  const int repeats = std::min(option(IPPROTO_TCP, TCP_SYNCNT), 16);
  TcpOptions chosen{.open_timeout = std::chrono::seconds((2 << repeats) - 1),
                    .timeout = std::chrono::seconds(924),
                    .probes_vanished_peer = false,
                    .send_buffer_bytes = asked(SO_SNDBUF),
                    .receive_buffer_bytes = asked(SO_RCVBUF),
                    .backlog_max = backlog_max_};
  if (const int user_ms = option(IPPROTO_TCP, TCP_USER_TIMEOUT)) {
    chosen.timeout = ms(user_ms);
    chosen.open_timeout = std::min(chosen.open_timeout, chosen.timeout);
    chosen.is_user_timeout = true;
  }
  if (lacks_neighbour()) chosen.open_timeout = std::min(chosen.open_timeout, ms(3000));
  if (option(SOL_SOCKET, SO_KEEPALIVE) != 0) {
    chosen.keep_alive = {seconds(TCP_KEEPIDLE), seconds(TCP_KEEPINTVL),
                         option(IPPROTO_TCP, TCP_KEEPCNT)};
  }
  kernel_.options.tcp->set_options(wire_, chosen);
}

void Socket::set_option(int level, int name, const std::string& bytes) {
  const auto is = [&](int wanted_level, int wanted) {
    return level == wanted_level && name == wanted;
  };
  require(level == SOL_SOCKET || family != AF_UNIX, EOPNOTSUPP);
  require((level != IPPROTO_IPV6 || is_ipv6) && (level != IPPROTO_TCP || has_connections()),
          ENOPROTOOPT);
  // These are Linux's answers to a user without privileges, and without modules.
  require(!is(SOL_SOCKET, SO_SNDBUFFORCE) && !is(SOL_SOCKET, SO_RCVBUFFORCE), EPERM);
  require(!is(SOL_SOCKET, SO_MARK) && !is(IPPROTO_IP, IP_TRANSPARENT), EPERM);
  require(!is(SOL_SOCKET, SO_SNDLOWAT), ENOPROTOOPT);
  require(!is(IPPROTO_TCP, TCP_ULP), ENOENT);
  // `ip` asks for these and does without them, so they are never to blame for its failure.
  require(!is(SOL_NETLINK, NETLINK_EXT_ACK) && !is(SOL_NETLINK, NETLINK_GET_STRICT_CHK),
          ENOPROTOOPT);
  if (is(SOL_SOCKET, SO_PASSCRED) && family == AF_UNIX) kernel_.lack("SO_PASSCRED", ENOPROTOOPT);
  std::string kept = bytes;
  if (const NumberOption* known = number_option(level, name)) {
    // The options of IP also take a single byte.
    const bool is_short = level == IPPROTO_IP && bytes.size() < sizeof(int);
    int value = is_short ? value_in<uint8_t>(bytes) : value_in<int>(bytes);
    const bool is_ttl = is(IPPROTO_IP, IP_TTL) || is(IPPROTO_IP, IP_MULTICAST_TTL);
    if (is_ttl ? value == -1 : is(IPPROTO_TCP, TCP_MAXSEG) && value == 0) value = known->initial;
    if (level == IPPROTO_IPV6 && known->most == 255 && value == -1) value = known->initial;
    if (is(IPPROTO_IPV6, IPV6_V6ONLY)) {
      require(local.port == 0, EINVAL);
      asked_name_.version = local.version = value != 0 ? IpVersion::k6 : IpVersion::kBoth;
    }
    if (is(IPPROTO_IP, IP_TOS)) value &= has_connections() ? 0xfc : 0xff;  // TCP owns two bits
    if (is(IPPROTO_IP, IP_RECVERR) && value == 0) returned_datagrams_.clear();
    require(value >= known->least && value <= known->most, EINVAL);
    if (is(SOL_SOCKET, SO_SNDBUF) || is(SOL_SOCKET, SO_RCVBUF)) {
      // Linux doubles the size, between its own least one and twice its limit.
      const size_t doubled = 2 * std::min<size_t>(static_cast<uint32_t>(value), kSocketBufferBytes);
      value = std::max(static_cast<int>(doubled), name == SO_SNDBUF ? 4608 : 2304);
    }
    kept = text_of(known->is_flag ? int{value != 0} : value);
  } else if (is(SOL_SOCKET, SO_LINGER)) {
    kept = text_of(value_in<linger>(bytes));
  } else if (is(SOL_SOCKET, SO_RCVTIMEO) || is(SOL_SOCKET, SO_SNDTIMEO)) {
    kept = text_of(to_timeval(to_ns(value_in<timeval>(bytes))));
  } else if (is(IPPROTO_TCP, TCP_CONGESTION)) {
    require(!bytes.empty(), EINVAL);
    kept = bytes.substr(0, bytes.find('\0'));
    if (kept != "cubic" && kept != "reno") {
      throw Errno{-kernel_.refuse("congestion control beyond cubic and reno", ENOENT)};
    }
    kept.resize(16);
  } else if (is(IPPROTO_UDP, UDP_CORK) && !has_connections()) {
    if (value_in<int>(bytes) != 0) kernel_.lack("UDP_CORK", ENOPROTOOPT);
  } else if (!is(IPPROTO_IP, IP_OPTIONS) || !bytes.empty()) {
    refuse_option(kernel_, level, name);
  }
  options_[{level, name}] = kept;
  apply_options();
}

std::string Socket::option_bytes(int level, int name) {
  // Linux sets this option when it binds a socket to ::1.
  if (level == IPPROTO_IPV6 && name == IPV6_V6ONLY && asked_name_.version == IpVersion::k6)
    return text_of(1);
  if (const auto set = options_.find({level, name}); set != options_.end()) return set->second;
  if (level == SOL_SOCKET) {
    switch (name) {
      case SO_ERROR: return text_of(take_error());
      case SO_TYPE: return text_of(kind);
      case SO_DOMAIN: return text_of(domain());
      case SO_PROTOCOL:
        if (family != AF_INET) return text_of(0);
        return text_of(int{has_connections() ? IPPROTO_TCP : IPPROTO_UDP});
      case SO_ACCEPTCONN: return text_of(int{is_listening});
      case SO_PEERCRED:
        return text_of(
            ucred{peer_pid, kernel_.owner_of(peer_pid).user, kernel_.owner_of(peer_pid).group});
      case SO_LINGER: return text_of(linger{});
      case SO_RCVTIMEO:
      case SO_SNDTIMEO: return text_of(timeval{});
      case SO_RCVBUF:
      case SO_SNDBUF: return text_of(static_cast<int>(buffer_bytes(name)));
      case SO_SNDLOWAT: return text_of(1);
      case SO_DEBUG:
      case SO_INCOMING_NAPI_ID:  // Java asks at each start
      case SO_MARK:
      case SO_PASSCRED: return text_of(0);
      default: break;
    }
  }
  require(level == SOL_SOCKET || (family == AF_INET && (level != IPPROTO_IPV6 || is_ipv6)),
          EOPNOTSUPP);
  require(level != IPPROTO_TCP || has_connections(), EOPNOTSUPP);
  if (const NumberOption* known = number_option(level, name)) return text_of(known->initial);
  if (level == IPPROTO_IP && name == IP_OPTIONS) return {};
  if (level == IPPROTO_IP && name == IP_MTU) {
    require(peer.has_value(), ENOTCONN);
    return text_of(mtu_towards(peer->ip));
  }
  if (level == IPPROTO_UDP && name == UDP_CORK && !has_connections()) return text_of(0);
  if (level == IPPROTO_TCP && name == TCP_CONGESTION) return "cubic" + std::string(11, '\0');
  if (level != IPPROTO_TCP || name != TCP_INFO) refuse_option(kernel_, level, name);
  kernel_.make_up(kNetworkStatistics);
  return static_cast<char>(tcp_state()) + std::string(231, '\0');
}

}  // namespace tally::sim::os
