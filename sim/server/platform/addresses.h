// The addresses of simulated servers. The machine N has the IP address 10.0.0.N+1, or
// fd00:0:0:N+1::N+1 with IPv6. Both lead to it.
#pragma once

#include <fmt/format.h>

#include <cstdint>
#include <string>

#include "net/system/address.h"
#include "sim/plan/scenario.pb.h"
#include "sim/world/sim_tcp.h"

namespace tally::sim {

inline constexpr uint16_t kMainPort = 8081;
inline constexpr uint16_t kRedisPort = 6379;
inline constexpr uint16_t kHttpPort = 8080;
inline constexpr uint16_t kMetricsPort = 9090;

// A host that moves gets its old IP address plus this number.
inline constexpr uint32_t kMovedIps = 100;
// No machine has this address, so connections to it get no answer.
inline constexpr uint32_t kDeadIp = 250;
inline constexpr uint32_t kFirstIp = 0x0a000001;

inline SocketAddress to_socket_address(TcpAddress address, bool is_ipv6 = false) {
  if (!is_ipv6) return SocketAddress::v4(kFirstIp + address.ip, address.port);
  const auto number = static_cast<uint8_t>(address.ip + 1);
  return {.ip = {0xfd, 0, 0, 0, 0, 0, 0, number, 0, 0, 0, 0, 0, 0, 0, number},
          .port = address.port};
}

inline TcpAddress to_tcp_address(const SocketAddress& address) {
  return {address.ip.back() - 1u, address.port};
}

// Returns the address of a host's main port as it stands in --peers. The name "nN" is resolved to
// the host N - 1 (see SimPlatform::resolve()).
inline std::string peer_address(const Params& params, uint32_t host) {
  if (params.server().names() == 0) {
    return to_socket_address({host, kMainPort}, params.server().ipv6()).text();
  }
  return fmt::format("n{}:{}", host + 1, kMainPort);
}

}  // namespace tally::sim
