// The IPv4 addresses of all machines. They exist only in the simulator, which opens no real socket.
#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <optional>
#include <string>
#include <vector>

namespace tally::sim::os {

std::string ip_text(uint32_t ip);

struct Subnet {
  uint32_t mask() const { return bits == 0 ? 0 : ~uint32_t{0} << (32 - bits); }
  bool contains(uint32_t ip) const { return ((first_ip ^ ip) & mask()) == 0; }

  uint32_t first_ip = 0;  // that a machine may get
  uint8_t bits = 16;
  // Entry scripts learn their address from the default route, as with `ip route get 1`. So there is
  // one, although nothing beyond it can be reached.
  uint32_t gateway = 0;
};

// All addresses, as one machine sees them.
struct Addresses {
  using Attachments = std::map<size_t, uint32_t>;  // a machine's address in each of its subnets

  // Without a table, machine N has this address plus N. These are loopback addresses, as a second
  // line of defence.
  static constexpr uint32_t kFirst = 0x7f01'0001;

  Attachments attachments_of(uint32_t machine) const;
  // These two undo each other, even for an address that leads to no machine. Two machines talk in
  // the first subnet that they share.
  uint32_t ip_of(uint32_t machine) const;
  uint32_t machine_at(uint32_t ip) const;
  // The own address in that subnet, or else the first.
  uint32_t own_ip_towards(uint32_t machine) const;

  bool is_own(uint32_t ip) const { return owner_of(ip) == own; }
  bool is_vacant(uint32_t ip) const { return !owner_of(ip); }
  bool is_in_network(uint32_t ip) const;
  // Returns true for what programs know as loopback.
  bool is_loopback(uint32_t ip) const { return ip >> 24 == 127 && !is_in_network(ip); }

  std::vector<Subnet> subnets = {{kFirst, 16, 0x7f01'fffe}};
  std::vector<Attachments> table{};  // by the number of the machine
  uint32_t own = UINT32_MAX;         // the machine that sees them, if any

 private:
  std::optional<uint32_t> owner_of(uint32_t ip) const;
  std::optional<size_t> subnet_shared_with(uint32_t machine) const;
};

// What a name server knows. Names have small letters, and no dot at their end.
struct NameDirectory {
  // Nullopt for a name of the world outside.
  std::function<std::optional<std::vector<uint32_t>>(const std::string& name)> machines_of;
  std::function<std::string(uint32_t machine)> name_of;  // or ""
};

}  // namespace tally::sim::os
