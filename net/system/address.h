// Network addresses: as people write them ("db1:8081", "[::1]:8081"), and as sockets use them.
#pragma once

#include <array>
#include <compare>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "core/types.h"

namespace tally {

// An IP address with a port.
struct SocketAddress {
  // An IPv4 address is stored in its IPv6 form ::ffff:a.b.c.d, so that each address has one value.
  std::array<uint8_t, 16> ip{};
  uint16_t port = 0;
  uint32_t zone = 0;  // the network interface of a link-local IPv6 address; otherwise 0

  // `ip` has the first number of the address in its highest byte.
  static SocketAddress v4(uint32_t ip, uint16_t port);
  // Parses "1.2.3.4" or "2001:db8::1". Returns nullopt for anything else, such as a name.
  static std::optional<SocketAddress> parse(std::string_view host, uint16_t port);

  bool is_v4() const;
  bool is_loopback() const;
  // Returns true for 0.0.0.0 and ::, which stand for all addresses of a computer.
  bool is_wildcard() const;
  // Identifies a client by its IPv4 address, or by the first half of its IPv6 address. A computer
  // can usually choose the second half freely, so it could otherwise pose as many clients.
  Origin origin() const;
  // Returns "1.2.3.4" or "2001:db8::1".
  std::string host() const;
  // Returns "1.2.3.4:8081" or "[2001:db8::1]:8081".
  std::string text() const;

  friend auto operator<=>(const SocketAddress&, const SocketAddress&) = default;
};

// Splits an address of the form "host:port" or "[IPv6 address]:port". Returns an empty string on
// success, and an error message if `address` is not valid.
std::string parse_address(const std::string& address, std::string& host, std::string& port);

// The two parts of an address that people have written.
struct HostAndPort {
  std::string host;  // a name or an IP address, without brackets
  uint16_t port = 0;

  // Returns nullopt if parse_address() finds an error.
  static std::optional<HostAndPort> parse(const std::string& address);
  // Returns the address if `host` is a number, and nullopt if it must be looked up.
  std::optional<SocketAddress> numeric() const { return SocketAddress::parse(host, port); }
  // Returns "host:port", with brackets around an IPv6 address.
  std::string text() const;
};

// Returns true if two valid addresses differ at most in their spelling, as "[::1]:80" and
// "[0::1]:080" do, or "DB1:80" and "db1:80". Looks nothing up.
bool is_same_address(const std::string& a, const std::string& b);

// Where a port listens. A name is looked up only once, so that the addresses that were judged to be
// safe are the ones that are bound.
struct ListenAddress {
  std::string text;                       // as the operator has written it
  std::vector<SocketAddress> candidates;  // the first one that this computer has is bound

  // REQUIRES: `address` is valid, and its host is a number.
  static ListenAddress numeric(const std::string& address);
};

}  // namespace tally
