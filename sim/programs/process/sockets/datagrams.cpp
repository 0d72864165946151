// The part of Socket that sends and takes datagrams, within a machine and over SimUdp.
#include <netinet/in.h>

#include <bit>

#include "sim/programs/process/sockets/interfaces.h"
#include "sim/programs/process/sockets/name_server.h"
#include "sim/programs/process/sockets/socket.h"
#include "sim/programs/process/sockets/socket_layer.h"
#include "sim/world/sim_udp.h"

namespace tally::sim::os {
namespace {

// Linux charges a receive buffer for all the memory that holds a datagram: a descriptor, and a
// block with room for headers. Only large datagrams get pages instead.
size_t charge_of(const Parcel& datagram) {
  const size_t block = datagram.bytes.size() + 380;
  return 256 + (block <= 576 ? 576 : block <= 16384 ? std::bit_ceil(block) : block + 196);
}

// Turns a question to the name server of /etc/resolv.conf into the answer that there is no such
// name (RFC 1035, 4.1.1). Returns false for other datagrams. Tests tell this answer from a dead
// server.
bool deny_host_name(const SocketName& to, std::string& bytes) {
  constexpr size_t kDnsHeaderBytes = 12;
  if (to.ip != INADDR_LOOPBACK || to.port != 53 || bytes.size() < kDnsHeaderBytes) return false;
  bytes.replace(2, 2, "\x81\x83");
  return true;
}

}  // namespace

void Sockets::receive_datagrams() {
  SimUdp& udp = kernel_.options.tcp->udp();
  const auto is_own_port = [&](uint16_t port) {
    return std::ranges::any_of(
        all_, [&](const Socket* one) { return one->has_udp_port() && one->local.port == port; });
  };
  for (SimUdp::Datagram& one : udp.take(kernel_.options.number, is_own_port)) {
    const SocketName from{kernel_.options.addresses.ip_of(one.from.ip), one.from.port};
    const SocketName to{kernel_.options.addresses.own_ip_towards(one.from.ip), one.to.port};
    const auto any = std::ranges::find_if(all_, &Socket::has_udp_port);
    Socket* receiver = any == all_.end() ? nullptr : (*any)->find_receiver(to, from);
    if (receiver == nullptr) {
      udp.refuse(one);
    } else if (one.is_refusal) {
      receiver->take_back({std::move(one.bytes), {}, from, to.ip}, ECONNREFUSED);
    } else {
      kernel_.observer().on_received(one.from.ip);
      receiver->take_datagram({std::move(one.bytes), {}, from, to.ip, 0, one.ttl, one.tos});
    }
  }
}

bool Socket::has_room_for(const Parcel& datagram) const {
  // Delayed datagrams arrive in bursts, which must cause no loss. So they have a limit of their
  // own.
  constexpr size_t kLateCountMax = 16'384;
  if (incoming_->parcels.size() >= kLateCountMax) return false;
  size_t used = 0;
  for (const Parcel& one : incoming_->parcels) used += one.is_late ? 0 : charge_of(one);
  for (const Parcel& one : returned_datagrams_) used += charge_of(one);
  return used == 0 || used + charge_of(datagram) <= buffer_bytes(SO_RCVBUF);
}

void Socket::take_datagram(Parcel parcel) {
  parcel.wall_ns = kernel_.wall_ns();
  if (has_room_for(parcel)) incoming_->push(std::move(parcel));
}

// A refusal is also the error of the next call. EMSGSIZE is that of the current one.
void Socket::take_back(Parcel datagram, int error) {
  const bool keeps_errors = datagram.sender.version == IpVersion::k6
                                ? option(IPPROTO_IPV6, IPV6_RECVERR) != 0
                                : option(IPPROTO_IP, IP_RECVERR) != 0;
  const bool is_refusal = error == ECONNREFUSED;
  if (!keeps_errors && !(peer && is_refusal)) return;
  if (is_refusal) error_ = error;
  datagram.bytes.resize(std::min(datagram.bytes.size(), is_refusal ? SimUdp::kQuotedBytes : 0));
  datagram.wall_ns = kernel_.wall_ns();
  datagram.ttl = 64;
  datagram.tos = 0;
  datagram.error = error;
  if (keeps_errors && has_room_for(datagram)) returned_datagrams_.push_back(std::move(datagram));
  ++own_edges_;
}

std::optional<Parcel> Socket::take_returned_datagram() {
  if (returned_datagrams_.empty()) return std::nullopt;
  Parcel first = std::move(returned_datagrams_.front());
  returned_datagrams_.erase(returned_datagrams_.begin());
  if (first.error == ECONNREFUSED) error_ = 0;
  if (returned_datagrams_.empty()) return first;
  if (returned_datagrams_.front().error == ECONNREFUSED) error_ = ECONNREFUSED;
  ++own_edges_;
  return first;
}

// UDP keeps only those parts of its name that the program has chosen.
void Socket::disconnect() {
  peer.reset();
  if (!has_udp_port()) return;
  if (asked_name_.port == 0) {
    kernel_.options.tcp->udp().unbind({kernel_.options.number, local.port});
  }
  local = asked_name_;
}

int64_t Socket::send_datagram(Parcel parcel, const SocketName* to) {
  const int64_t count = std::ssize(parcel.bytes);
  if (family != AF_UNIX && local.port == 0) bind(local);
  if (family == AF_NETLINK) {
    for (std::string& answer : answer_netlink(kernel_, parcel.bytes, local.port)) {
      incoming_->push({std::move(answer)});
    }
    return count;
  }
  require(to != nullptr || peer, family == AF_UNIX ? ENOTCONN : EDESTADDRREQ);
  const SocketName& name = to != nullptr ? *to : *peer;
  if (family == AF_INET) {
    send_udp(std::move(parcel), name);
    return count;
  }
  require(parcel.bytes.size() <= buffer_bytes(SO_SNDBUF), EMSGSIZE);
  std::shared_ptr<Queue> queue = outgoing_;
  if (const Socket* other = queue ? nullptr : find_receiver(name)) queue = other->incoming_;
  if (!queue || queue->reader_count == 0) return -ECONNREFUSED;
  if (queue->room() == 0) return -EAGAIN;
  parcel.sender = local;
  parcel.wall_ns = kernel_.wall_ns();
  queue->push(std::move(parcel));
  return count;
}

void Socket::send_udp(Parcel datagram, SocketName to) {
  const bool is_over_ipv6 = to.version == IpVersion::k6;
  // The length of a packet of IPv6 does not count its own header.
  const int header_bytes = is_over_ipv6 ? 8 : 28;
  require_version(to);
  require(to.port != 0, EINVAL);
  if (to.ip == 0) to.ip = local.ip != 0 ? local.ip : INADDR_LOOPBACK;
  if (IN_MULTICAST(to.ip) || to.ip == INADDR_BROADCAST) {
    throw Errno{-kernel_.refuse("broadcast and multicast", ENETUNREACH)};
  }
  require(is_on_this_machine(datagram.sender.ip), ENETUNREACH);
  SocketName from{datagram.sender.ip != 0 ? datagram.sender.ip : local.ip, local.port, to.version};
  require_route(from.ip, to.ip);
  const int discovery = option(IPPROTO_IP, IP_MTU_DISCOVER);
  const bool stays_whole = discovery >= IP_PMTUDISC_DO && discovery != IP_PMTUDISC_OMIT;
  if (std::ssize(datagram.bytes) + header_bytes > (stays_whole ? mtu_towards(to.ip) : 65535)) {
    take_back({.sender = {to.ip, peer.value_or(SocketName()).port, to.version}}, EMSGSIZE);
    throw Errno{EMSGSIZE};
  }
  if (datagram.ttl < 0)
    datagram.ttl =
        is_over_ipv6 ? option(IPPROTO_IPV6, IPV6_UNICAST_HOPS) : option(IPPROTO_IP, IP_TTL);
  if (datagram.tos < 0)
    datagram.tos = is_over_ipv6 ? option(IPPROTO_IPV6, IPV6_TCLASS) : option(IPPROTO_IP, IP_TOS);
  if (!is_on_this_machine(to.ip)) {
    const uint32_t machine = kernel_.options.addresses.machine_at(to.ip);
    kernel_.observer().on_sent(machine, datagram.bytes.size());
    return kernel_.options.tcp->udp().send({.from = {kernel_.options.number, local.port},
                                            .to = {machine, to.port},
                                            .bytes = std::move(datagram.bytes),
                                            .ttl = datagram.ttl,
                                            .tos = datagram.tos});
  }
  if (from.ip == 0) from.ip = kernel_.options.addresses.is_own(to.ip) ? to.ip : INADDR_LOOPBACK;
  if (is_name_server(kernel_, to)) {
    if (std::optional<std::string> answer = answer_query(kernel_, datagram.bytes))
      take_datagram({std::move(*answer), {}, to, from.ip, 0, 64, 0});
  } else if (Socket* receiver = find_receiver(to, from)) {
    datagram.sender = from;
    datagram.to_ip = to.ip;
    if (receiver->has_room_for(datagram))
      kernel_.sockets->loopback.send(receiver->incoming_, std::move(datagram));
  } else if (Socket* sender = find_receiver(from, to)) {
    if (kernel_.policies().has_workstation_defaults && deny_host_name(to, datagram.bytes))
      return sender->take_datagram({std::move(datagram.bytes), {}, to, from.ip, 0, 64, 0});
    sender->take_back({std::move(datagram.bytes), {}, to, from.ip}, ECONNREFUSED);
  }
}

}  // namespace tally::sim::os
