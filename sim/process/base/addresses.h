// The IPv4 addresses of all machines. They exist only in the simulator, which opens no real socket.
#pragma once

#include <algorithm>
#include <cstdint>
#include <functional>
#include <optional>
#include <set>
#include <string>
#include <vector>

namespace tally::sim::os {

inline constexpr uint8_t kSubnetBits = 16;
inline constexpr uint32_t kSubnetMask = ~uint32_t{0} << (32 - kSubnetBits);

std::string ip_text(uint32_t ip);

// Entry scripts learn their address from the default route, as with `ip route get 1`. So there is
// one, although nothing beyond it can be reached.
constexpr uint32_t gateway_of(uint32_t ip) { return (ip | ~kSubnetMask) - 1; }

struct Addresses {
  // Without a table, machine N has this address plus N. These are loopback addresses, as a second
  // line of defence.
  static constexpr uint32_t kFirst = 0x7f01'0001;

  // These two undo each other, even for an address that leads to no machine.
  uint32_t ip_of(uint32_t machine) const {
    if (table.empty()) return kFirst + machine;
    return machine < table.size() ? table[machine] : machine;
  }
  uint32_t machine_at(uint32_t ip) const {
    if (table.empty()) return ip - kFirst;
    const auto found = static_cast<uint32_t>(std::ranges::find(table, ip) - table.begin());
    return found == table.size() || apart.contains(found) ? ip : found;
  }
  bool is_vacant(uint32_t ip) const { return !table.empty() && std::ranges::count(table, ip) == 0; }

  bool is_in_network(uint32_t ip) const {
    const auto is_near = [&](uint32_t known) { return ((known ^ ip) & kSubnetMask) == 0; };
    return table.empty() ? is_near(kFirst) : std::ranges::any_of(table, is_near);
  }
  // Returns true for what programs know as loopback.
  bool is_loopback(uint32_t ip) const { return ip >> 24 == 127 && !is_in_network(ip); }

  std::vector<uint32_t> table{};  // by the number of the machine
  std::set<uint32_t> apart{};     // the machines that share no network with this one
};

// What a name server knows. Names have small letters, and no dot at their end.
struct NameDirectory {
  // Nullopt for a name of the world outside.
  std::function<std::optional<std::vector<uint32_t>>(const std::string& name)> addresses_of;
  std::function<std::string(uint32_t ip)> name_of;  // or ""
};

}  // namespace tally::sim::os
