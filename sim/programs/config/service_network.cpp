// Gives the machines of a project their addresses and host names. All its networks are one.
#include <fmt/format.h>
#include <fmt/ranges.h>

#include <algorithm>

#include "sim/programs/config/compose_project.h"

namespace tally::sim {
namespace {

// Empty unless the project names an address or a subnet.
std::vector<uint32_t> address_table(const Project& project, size_t first, size_t count) {
  std::vector<uint32_t> table(count);
  std::optional<uint32_t> subnet = project.subnet;
  for (size_t number = first; const Replica& replica : project.replicas()) {
    if (const std::optional<uint32_t> ip = replica.service->address) {
      if (std::ranges::count(table, *ip) > 0)
        refuse_service(*replica.service,
                       "two containers have the `ipv4_address` " + os::ip_text(*ip));
      table[number] = *ip;
      if (!subnet) subnet = *ip & ~uint32_t{0xff};
    }
    ++number;
  }
  if (!subnet) return {};
  uint32_t next = *subnet + 2;  // Docker gives the first to the gateway
  for (uint32_t& ip : table) {
    while (std::ranges::count(table, next) > 0) ++next;
    if (ip == 0) ip = next;
  }
  return table;
}

}  // namespace

void set_up_network(const Project& project, ClusterSetup& setup) {
  const std::vector<Replica> replicas = project.replicas();
  const size_t first = setup.node_names.size() - replicas.size();
  setup.addresses.table =
      address_table(project, first, setup.node_names.size() + kProgramClientsMax + 1);
  for (size_t number = first; const Replica& replica : replicas) {
    const Service& service = *replica.service;
    std::set<std::string> names = service.aliases;
    names.insert(
        {replica.name(), fmt::format("{}-{}-{}", project.name, service.name, replica.number)});
    for (const Service& other : project.services) {
      for (const auto& [alias, target] : other.links) {
        if (target == service.name) names.insert(alias);
      }
    }
    std::string own = service.full_name.empty() ? service.host_name : service.full_name;
    if (own.empty()) own = replica.name();
    names.erase(own);
    setup.host_lines[number++] = fmt::format("{} {}", own, fmt::join(names, " "));
  }
}

}  // namespace tally::sim
