// The names of sockets. A machine's only address of IPv6 is ::1, so each name of IPv6 is kept as
// its counterpart in IPv4: ::1 as 127.0.0.1, and :: as 0.0.0.0.
#pragma once

#include <netinet/in.h>

#include <cstdint>
#include <string>

namespace tally::sim::os {

// A mapped address, such as ::ffff:127.0.0.1, is of IPv4. Only :: without IPV6_V6ONLY is of both.
enum class IpVersion : uint8_t { k4, k6, kBoth };

// `path` is for AF_UNIX, and the rest for AF_INET and AF_INET6.
struct SocketName {
  static SocketName from_ipv6(const in6_addr& address, uint16_t port);
  in6_addr to_ipv6() const;
  bool is_file() const { return !path.empty() && path[0] != '\0'; }
  bool shares_version(const SocketName& other) const;
  bool overlaps(const SocketName& other) const;

  uint32_t ip = 0;
  uint16_t port = 0;
  IpVersion version = IpVersion::k4;
  std::string path{};
};

}  // namespace tally::sim::os
