// The network interfaces of a machine and their routes, as programs ask for them.
#pragma once

#include "sim/programs/process/sockets/socket.h"

namespace tally::sim::os {

inline constexpr int kTransmitQueueLength = 1000;  // the default of Linux

struct Interface {
  uint8_t index;
  std::string name;
  uint32_t ip;
  uint16_t flags;
  uint16_t hardware;
  std::string mac;
  int mtu;
  Subnet subnet;
};

// Returns lo, and then one for each subnet of the machine. The first of these has the default
// route.
std::vector<Interface> interfaces_of(const SocketLayer& kernel);
// The one with this address, or else lo.
Interface interface_with(const SocketLayer& kernel, uint32_t ip);
// Returns nullopt if `request` is no ioctl() about interfaces.
std::optional<int> interface_ioctl(SocketLayer& kernel, const Tracee& task, uint32_t request,
                                   uint64_t address);
// The texts of /proc/net/dev and /proc/net/route.
std::string interface_table(const SocketLayer& kernel);
std::string route_table(const SocketLayer& kernel);

// ---- netlink.cpp
// Returns the datagrams that answer a request from the socket at `port`.
std::vector<std::string> answer_netlink(SocketLayer& kernel, std::string_view request,
                                        uint32_t port);

}  // namespace tally::sim::os
