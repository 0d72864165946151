// Names, and the part of Socket that takes them and finds their owners.
#include "sim/programs/process/sockets/socket_name.h"

#include <fmt/ranges.h>
#include <netinet/tcp.h>

#include "sim/programs/process/sockets/socket.h"
#include "sim/programs/process/sockets/socket_layer.h"
#include "sim/world/sim_tcp.h"
#include "sim/world/sim_udp.h"

namespace tally::sim::os {

SocketName SocketName::from_ipv6(const in6_addr& address, uint16_t port) {
  constexpr uint32_t kUnreachableIp = 0xf000'0001;
  if (IN6_IS_ADDR_V4MAPPED(&address)) return {ntohl(address.s6_addr32[3]), port};
  if (IN6_IS_ADDR_UNSPECIFIED(&address)) return {0, port, IpVersion::k6};
  if (IN6_IS_ADDR_LOOPBACK(&address)) return {INADDR_LOOPBACK, port, IpVersion::k6};
  return {IN6_IS_ADDR_MULTICAST(&address) ? INADDR_ALLHOSTS_GROUP : kUnreachableIp, port,
          IpVersion::k6};
}

in6_addr SocketName::to_ipv6() const {
  if (version != IpVersion::k4) return ip == 0 ? in6addr_any : in6addr_loopback;
  in6_addr mapped{};
  mapped.s6_addr32[2] = htonl(0xffff);
  mapped.s6_addr32[3] = htonl(ip);
  return mapped;
}

bool SocketName::shares_version(const SocketName& other) const {
  return version == other.version || version == IpVersion::kBoth ||
         other.version == IpVersion::kBoth;
}

bool SocketName::overlaps(const SocketName& other) const {
  return port == other.port && path == other.path && shares_version(other) &&
         (ip == other.ip || ip == 0 || other.ip == 0);
}

bool Sockets::has_fixed_port() const {
  return std::ranges::any_of(all_, [](const Socket* one) { return one->asked_name_.port != 0; });
}

std::string Sockets::table(int kind, bool is_ipv6) const {
  const auto name_text = [&](const SocketName& name) {
    if (!is_ipv6) return fmt::format("{:08X}:{:04X}", htonl(name.ip), name.port);
    return fmt::format("{:08X}:{:04X}", fmt::join(name.to_ipv6().s6_addr32, ""), name.port);
  };
  std::string text =
      "  sl  local_address rem_address   st tx_queue rx_queue tr tm->when retrnsmt   uid  timeout "
      "inode\n";
  int row = 0;
  for (Socket* one : all_) {
    if (one->family != AF_INET || one->kind != kind || one->local.port == 0) continue;
    if (one->is_ipv6 != is_ipv6) continue;
    const int state = one->tcp_state();
    if (state == TCP_CLOSE && one->has_connections()) continue;
    const SocketName peer = one->peer.value_or(SocketName{.version = IpVersion::kBoth});
    text += fmt::format(
        "{:4}: {} {} {:02X} {:08X}:{:08X} 00:00000000 00000000 {:5} {:8} {} 1 "
        "0000000000000000 100 0 0 10 0\n",
        row++, name_text(one->local), name_text(peer), state, one->unsent_bytes(),
        one->readable_bytes(), kernel_.owner_of(one->owner_pid).user, 0,
        kernel_.inode_number(*one));
  }
  return text;
}

bool Socket::is_on_this_machine(uint32_t ip) const {
  return ip == 0 || kernel_.options.addresses.is_own(ip) ||
         kernel_.options.addresses.is_loopback(ip);
}

void Socket::require_route(uint32_t source_ip, uint32_t target_ip) const {
  if (target_ip >> 24 != 127 && !kernel_.options.addresses.is_in_network(target_ip)) {
    // A container would have a way out, unless that is over IPv6, which has this address here.
    if (kernel_.options.names && !IN_BADCLASS(target_ip)) kernel_.refuse_host(ip_text(target_ip));
    throw Errno{ENETUNREACH};
  }
  // As __mkroute_output() in Linux: a loopback address never leaves its machine.
  require(!kernel_.options.addresses.is_loopback(source_ip) || is_on_this_machine(target_ip),
          EINVAL);
}

void Socket::require_version(const SocketName& target) const {
  require(local.shares_version(target),
          target.version == IpVersion::k4 ? ENETUNREACH : EAFNOSUPPORT);
}

Sockets::Claim Socket::claim() const {
  return {local.ip, local.port, option(SOL_SOCKET, SO_REUSEADDR) != 0,
          option(SOL_SOCKET, SO_REUSEPORT) != 0, local.version};
}

bool Socket::is_taken(const SocketName& name) const {
  const auto forbids = [own = claim()](const Sockets::Claim& other, bool is_listener) {
    const bool share_address = std::get<2>(own) && std::get<2>(other) && !is_listener;
    return !share_address && !(std::get<3>(own) && std::get<3>(other));
  };
  for (const Socket* other : kernel_.sockets->all_) {
    if (other->family != family || other->kind != kind) continue;
    if (other->local.overlaps(name) && forbids(other->claim(), other->is_listening)) return true;
  }
  if (family != AF_INET || !has_connections()) return false;
  return std::ranges::any_of(kernel_.sockets->time_waits_, [&](const auto& entry) {
    const SocketName held{std::get<0>(entry.first), std::get<1>(entry.first),
                          std::get<4>(entry.first)};
    return entry.second > kernel_.now_ns() && held.overlaps(name) && forbids(entry.first, false);
  });
}

bool Socket::has_udp_port() const {
  return family == AF_INET && !has_connections() && local.port != 0;
}

void Socket::bind(SocketName name) {
  require(local.port == 0 && local.path.empty(), EINVAL);
  require(is_on_this_machine(name.ip) || option(IPPROTO_IP, IP_FREEBIND) != 0, EADDRNOTAVAIL);
  if (is_ipv6) {
    const bool is_only = option(IPPROTO_IPV6, IPV6_V6ONLY) != 0;
    require(!is_only || name.version != IpVersion::k4, EINVAL);
    if (!is_only && name.ip == 0 && name.version == IpVersion::k6) name.version = IpVersion::kBoth;
  }
  if (family == AF_INET && name.port != 0 && name.port < kernel_.first_unprivileged_port())
    require(kernel_.caller().user.is_privileged(), EACCES);
  asked_name_ = name;
  if (name.is_file()) {
    const Caller process = kernel_.caller();
    const Found at = kernel_.files.find(process.directory, name.path, false, &process.user);
    require(!at.inode, EADDRINUSE);
    kernel_.files.create(at, S_IFSOCK | (0777 & ~process.umask))->socket = weak_from_this();
  } else if (name.port != 0 || !name.path.empty()) {
    require(!is_taken(name), EADDRINUSE);
  } else {
    constexpr int kPortCount = 20'000;
    for (int tries = 0; tries == 0 || is_taken(name); ++tries) {
      require(tries < kPortCount, EADDRINUSE);
      name.port = static_cast<uint16_t>(41'000 + kernel_.sockets->port_count_++ % kPortCount);
    }
    if (family == AF_UNIX) name = {.path = '\0' + std::to_string(name.port)};
  }
  local = std::move(name);
  if (!has_udp_port()) return;
  kernel_.options.tcp->udp().bind({kernel_.options.number, local.port});
  std::erase(kernel_.sockets->all_, this);
  kernel_.sockets->all_.push_back(this);
}

Socket* Socket::find_receiver(const SocketName& name, const SocketName& from) const {
  FilePtr bound;
  if (name.is_file()) {
    const Caller process = kernel_.caller();
    const InodePtr file =
        kernel_.files.find(process.directory, name.path, true, &process.user).inode;
    require(file != nullptr, ENOENT);
    kernel_.files.require_writable(*file);
    bound = file->socket.lock();
    if (bound && std::ranges::count(kernel_.sockets->all_, bound.get()) == 0)
      kernel_.lack("Unix sockets between services", ECONNREFUSED);
  }
  // As in Linux, a peer counts most, then an address other than 0, and then being bound last.
  const auto rank = [](const Socket* one) { return one->peer ? 2 : one->local.ip != 0 ? 1 : 0; };
  std::vector<Socket*> best;
  for (Socket* other : kernel_.sockets->all_) {
    if (other->family != family || other->kind != kind) continue;
    if (has_connections() && !other->is_listening) continue;
    // A connected socket of UDP hears only its peer.
    if (family == AF_INET && other->peer && !other->peer->overlaps(from)) continue;
    if (name.is_file() ? other != bound.get() : !other->local.overlaps(name)) continue;
    if (family != AF_INET) return other;
    if (!best.empty() && rank(other) > rank(best[0])) best.clear();
    if (best.empty() || rank(other) == rank(best[0])) best.push_back(other);
  }
  if (best.empty()) return nullptr;
  if (best.back()->peer || best.back()->option(SOL_SOCKET, SO_REUSEPORT) == 0) return best.back();
  // Not by the seed, which changes after a shared boot: a sender must stay with its socket.
  return best[scale(draw(from.ip, from.port), best.size())];
}

}  // namespace tally::sim::os
