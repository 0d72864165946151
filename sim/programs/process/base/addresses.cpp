#include "sim/programs/process/base/addresses.h"

#include <fmt/format.h>

#include <algorithm>

namespace tally::sim::os {

std::string ip_text(uint32_t ip) {
  return fmt::format("{}.{}.{}.{}", ip >> 24, ip >> 16 & 0xff, ip >> 8 & 0xff, ip & 0xff);
}

Addresses::Attachments Addresses::attachments_of(uint32_t machine) const {
  return table.empty() ? Attachments{{0, kFirst + machine}} : table.at(machine);
}

std::optional<uint32_t> Addresses::owner_of(uint32_t ip) const {
  if (table.empty()) return ip - kFirst;
  for (uint32_t machine = 0; machine < table.size(); ++machine) {
    for (const auto& [subnet, address] : table[machine]) {
      if (address == ip) return machine;
    }
  }
  return std::nullopt;
}

std::optional<size_t> Addresses::subnet_shared_with(uint32_t machine) const {
  if (machine >= table.size()) return std::nullopt;
  for (const auto& [subnet, address] : table[machine]) {
    if (own >= table.size() || table[own].contains(subnet)) return subnet;
  }
  return std::nullopt;
}

uint32_t Addresses::ip_of(uint32_t machine) const {
  if (table.empty()) return kFirst + machine;
  const std::optional<size_t> subnet = subnet_shared_with(machine);
  return subnet ? table[machine].at(*subnet) : machine;
}

uint32_t Addresses::machine_at(uint32_t ip) const {
  const std::optional<uint32_t> owner = owner_of(ip);
  return owner && (table.empty() || subnet_shared_with(*owner)) ? *owner : ip;
}

uint32_t Addresses::own_ip_towards(uint32_t machine) const {
  const std::optional<size_t> subnet = subnet_shared_with(machine);
  return subnet ? table[own].at(*subnet) : ip_of(own);
}

bool Addresses::is_in_network(uint32_t ip) const {
  return std::ranges::any_of(subnets, [&](const Subnet& one) { return one.contains(ip); }) ||
         (!table.empty() && owner_of(ip));
}

}  // namespace tally::sim::os
