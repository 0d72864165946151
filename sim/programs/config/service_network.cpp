// Gives the machines of a project their addresses and names. A container has one address for all
// its networks.
#include <fmt/format.h>

#include <algorithm>

#include "sim/explain/program_log.h"
#include "sim/programs/config/compose_project.h"

namespace tally::sim {
namespace {

// For machines whose networks name no subnet.
uint32_t usual_first_address(const Project& project) {
  constexpr uint32_t kDockersFirst = 0xac12'0002;  // 172.18.0.2
  if (project.first_address) return *project.first_address;
  for (const Service& service : project.services) {
    if (service.address) return (*service.address & ~uint32_t{0xff}) + 2;
  }
  return kDockersFirst;
}

// A null `asker` is on all networks.
Neighbours neighbours_of(const Project& project, uint32_t first, const Service* asker) {
  std::map<std::string, std::set<uint32_t>> by_name;
  std::map<std::string, std::set<uint32_t>> by_link;
  Neighbours all;
  for (uint32_t number = first; const Replica& replica : project.replicas()) {
    const Service& service = *replica.service;
    const std::string container =
        service.container_name.empty()
            ? fmt::format("{}-{}-{}", project.name, service.name, replica.number)
            : service.container_name;
    for (auto [network, names] : service.networks) {
      if (asker != nullptr && !asker->networks.contains(network)) continue;
      all.names.try_emplace(number, container + "." + network);
      names.insert({service.name, replica.name(), container, service.host_name, service.full_name});
      names.erase("");
      for (const std::string& name : names) {
        by_name[in_small_letters(name)].insert(number);
        by_name[in_small_letters(fmt::format("{}.{}", name, network))].insert(number);
      }
    }
    if (asker != nullptr && all.names.contains(number)) {
      for (const auto& [alias, target] : asker->links) {
        if (target == service.name) by_link[in_small_letters(alias)].insert(number);
      }
    }
    ++number;
  }
  by_link.merge(by_name);
  for (const auto& [name, numbers] : by_link)
    all.by_name[name].assign(numbers.begin(), numbers.end());
  return all;
}

}  // namespace

void give_addresses(const Project& project, ClusterSetup& setup) {
  const std::vector<Replica> replicas = project.replicas();
  const size_t first = setup.node_names.size() - replicas.size();
  std::vector<uint32_t>& table = setup.addresses.table;
  table.assign(setup.node_names.size() + kProgramClientsMax + 1, 0);
  for (size_t number = first; const Replica& replica : replicas) {
    if (const std::optional<uint32_t> ip = replica.service->address) {
      if (std::ranges::count(table, *ip) > 0)
        refuse_service(*replica.service,
                       "two containers have the `ipv4_address` " + os::ip_text(*ip));
      table[number] = *ip;
    }
    ++number;
  }
  setup.gateways = project.gateways;
  const uint32_t usual = usual_first_address(project);
  for (size_t number = 0; number < table.size(); ++number) {
    if (table[number] != 0) continue;
    const bool is_service = number >= first && number - first < replicas.size();
    uint32_t ip =
        is_service ? replicas[number - first].service->first_address.value_or(usual) : usual;
    while (std::ranges::count(table, ip) > 0 || setup.gateways.contains(ip)) ++ip;
    table[number] = ip;
  }
}

void connect_services(const Project& project, bool fixes_addresses, ClusterSetup& setup) {
  const std::vector<Replica> replicas = project.replicas();
  const auto first = static_cast<uint32_t>(setup.node_names.size() - replicas.size());
  setup.all_services = neighbours_of(project, first, nullptr);
  for (uint32_t number = first; const Replica& replica : replicas) {
    const Service& service = *replica.service;
    ServiceRules& rules = *setup.nodes[number++].service;
    rules.neighbours = neighbours_of(project, first, &service);
    if (!fixes_addresses && !service.address)
      rules.first_address = service.first_address.value_or(usual_first_address(project));
  }
}

}  // namespace tally::sim
