// Gives the machines of a project their addresses and host names. All its networks are one.
#include <fmt/format.h>
#include <fmt/ranges.h>

#include <algorithm>

#include "sim/programs/config/compose_project.h"

namespace tally::sim {
namespace {

// Empty unless the project names an address or a subnet.
std::vector<uint32_t> address_table(const Project& project, size_t first, size_t count) {
  const std::vector<Replica> replicas = project.replicas();
  std::vector<uint32_t> table(count);
  std::optional<uint32_t> usual = project.first_address;
  for (size_t number = first; const Replica& replica : replicas) {
    if (const std::optional<uint32_t> ip = replica.service->address) {
      if (std::ranges::count(table, *ip) > 0)
        refuse_service(*replica.service,
                       "two containers have the `ipv4_address` " + os::ip_text(*ip));
      table[number] = *ip;
      if (!usual) usual = (*ip & ~uint32_t{0xff}) + 2;
    }
    ++number;
  }
  if (!usual) return {};
  for (size_t number = 0; number < count; ++number) {
    if (table[number] != 0) continue;
    const bool is_service = number >= first && number - first < replicas.size();
    uint32_t ip =
        is_service ? replicas[number - first].service->first_address.value_or(*usual) : *usual;
    while (std::ranges::count(table, ip) > 0 || project.gateways.contains(ip)) ++ip;
    table[number] = ip;
  }
  return table;
}

// If several services have a name, it means the nearest ones.
enum class Nearness : uint8_t { kExtraHost, kLink, kSameNetwork, kElsewhere };

std::map<std::string, Nearness> names_of(const Project& project, const Replica& replica,
                                         const Service& asker) {
  const Service& service = *replica.service;
  std::map<std::string, Nearness> all;
  const auto add = [&](const std::string& name, Nearness nearness) {
    Nearness& known = all.try_emplace(name, nearness).first->second;
    known = std::min(known, nearness);
  };
  for (const std::string& name : service.names) add(name, Nearness::kElsewhere);
  add(replica.name(), Nearness::kElsewhere);
  if (!service.full_name.empty()) add(service.full_name, Nearness::kSameNetwork);
  for (const auto& [network, names] : service.networks) {
    for (const std::string& name : names)
      add(name, asker.networks.contains(network) ? Nearness::kSameNetwork : Nearness::kElsewhere);
  }
  for (const Service& other : project.services) {
    for (const auto& [alias, target] : other.links) {
      if (target == service.name)
        add(alias, &other == &asker ? Nearness::kLink : Nearness::kElsewhere);
    }
  }
  return all;
}

// Returns the names of each replica in the /etc/hosts of `asker`, the canonical one first.
HostLines host_lines_for(const Project& project, size_t first, const Service& asker) {
  const std::vector<Replica> replicas = project.replicas();
  std::map<std::string, Nearness> nearest;
  for (const auto& [name, address] : asker.extra_hosts) nearest[name] = Nearness::kExtraHost;
  for (const Replica& replica : replicas) {
    for (const auto& [name, nearness] : names_of(project, replica, asker)) {
      Nearness& known = nearest.try_emplace(name, nearness).first->second;
      known = std::min(known, nearness);
    }
  }
  HostLines lines;
  for (size_t number = first; const Replica& replica : replicas) {
    const Service& service = *replica.service;
    std::string own = service.full_name.empty() ? service.host_name : service.full_name;
    if (own.empty()) own = replica.name();
    std::vector<std::string> names;
    for (const auto& [name, nearness] : names_of(project, replica, asker)) {
      if (nearness == nearest.at(name))
        names.insert(name == own ? names.begin() : names.end(), name);
    }
    names.push_back(fmt::format("{}-{}-{}", project.name, service.name, replica.number));
    lines[number++] = fmt::to_string(fmt::join(names, " "));
  }
  return lines;
}

}  // namespace

void set_up_network(const Project& project, ClusterSetup& setup) {
  const std::vector<Replica> replicas = project.replicas();
  const size_t first = setup.node_names.size() - replicas.size();
  setup.addresses.table =
      address_table(project, first, setup.node_names.size() + kProgramClientsMax + 1);
  setup.host_lines = host_lines_for(project, first, Service());
  for (size_t number = first; const Replica& replica : replicas)
    setup.own_host_lines[number++] = host_lines_for(project, first, *replica.service);
}

}  // namespace tally::sim
