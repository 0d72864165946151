// The part of Socket that sends and takes datagrams, within a machine and over SimUdp.
#include <netinet/in.h>

#include "sim/process/kernel.h"
#include "sim/process/socket.h"
#include "sim/world/sim_udp.h"

namespace tally::sim::os {

void Sockets::receive_datagrams() {
  SimUdp& udp = kernel_.options.tcp->udp();
  for (SimUdp::Datagram& one : udp.take(kernel_.options.number)) {
    const SocketName from{kFirstMachineIp + one.from.ip, one.from.port};
    const SocketName to{kFirstMachineIp + one.to.ip, one.to.port};
    const auto any = std::ranges::find_if(all_, &Socket::has_udp_port);
    Socket* receiver = any == all_.end() ? nullptr : (*any)->find_receiver(to, from);
    if (receiver == nullptr) {
      if (!one.is_refusal) udp.send({one.to, one.from, {}, /*is_refusal=*/true});
    } else if (one.is_refusal) {
      receiver->take_refusal();
    } else {
      kernel_.observer().on_received(one.from.ip);
      receiver->take_datagram({std::move(one.bytes), {}, from, to.ip});
    }
  }
}

// UDP drops what finds no room.
void Socket::take_datagram(Parcel parcel) {
  parcel.wall_ns = kernel_.wall_ns();
  if (incoming_->room() > 0) incoming_->push(std::move(parcel));
}

void Socket::take_refusal() {
  if (!peer && option(IPPROTO_IP, IP_RECVERR) == 0) return;
  error_ = ECONNREFUSED;
  ++own_edges_;
}

int64_t Socket::send_datagram(Parcel parcel, const SocketName* to) {
  constexpr size_t kUdpBytesMax = 65'507;
  const int64_t count = std::ssize(parcel.bytes);
  if (family != AF_UNIX && local.port == 0) bind({});
  if (family == AF_NETLINK) {
    for (std::string& answer : answer_netlink(kernel_, parcel.bytes, local.port)) {
      incoming_->push({std::move(answer)});
    }
    return count;
  }
  require(to != nullptr || peer, family == AF_UNIX ? ENOTCONN : EDESTADDRREQ);
  require(parcel.bytes.size() <= (family == AF_UNIX ? buffer_bytes(SO_SNDBUF) : kUdpBytesMax),
          EMSGSIZE);
  const SocketName& name = to != nullptr ? *to : *peer;
  parcel.sender = local;
  if (family == AF_UNIX) {
    std::shared_ptr<Queue> queue = outgoing_;
    if (const Socket* other = queue ? nullptr : find_receiver(name)) queue = other->incoming_;
    if (!queue || queue->reader_count == 0) return -ECONNREFUSED;
    if (queue->room() == 0) return -EAGAIN;
    parcel.wall_ns = kernel_.wall_ns();
    queue->push(std::move(parcel));
    return count;
  }
  require(name.port != 0, EINVAL);
  require(name.ip == 0 || name.ip >> 24 == 127, ENETUNREACH);
  if (!is_on_this_machine(name.ip)) {
    const uint32_t machine = name.ip - kFirstMachineIp;
    kernel_.observer().on_sent(machine, parcel.bytes.size());
    kernel_.options.tcp->udp().send(
        {{kernel_.options.number, local.port}, {machine, name.port}, std::move(parcel.bytes)});
    return count;
  }
  parcel.to_ip = name.ip == 0 ? INADDR_LOOPBACK : name.ip;
  if (local.ip == 0) parcel.sender.ip = parcel.to_ip == own_ip() ? own_ip() : INADDR_LOOPBACK;
  Socket* receiver = find_receiver(name, parcel.sender);
  receiver != nullptr ? receiver->take_datagram(std::move(parcel)) : take_refusal();
  return count;
}

}  // namespace tally::sim::os
