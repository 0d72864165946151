// Gives the machines of a project their addresses and names.
#include <fmt/format.h>

#include <algorithm>

#include "core/text.h"
#include "sim/explain/program_log.h"
#include "sim/programs/config/compose_project.h"

namespace tally::sim {
namespace {

// By the names of the networks that services use. Docker counts from 172.18.0.0/16 on.
std::map<std::string, os::Subnet> subnets_of(const Project& project) {
  constexpr uint32_t kStep = 1 << 16;
  std::map<std::string, os::Subnet> all;
  for (const Service& service : project.services) {
    for (const auto& [name, attachment] : service.networks) {
      if (project.subnets.contains(name)) {
        all[name] = project.subnets.at(name);
      } else if (attachment.address) {  // of an external network
        const uint32_t base = *attachment.address & ~uint32_t{0xff};
        all[name] = {base + 2, 24, base + 1};
      }
    }
  }
  uint32_t base = 0xac12'0000;
  const auto is_taken = [&](const auto& one) {
    return one.second.contains(base) || one.second.first_ip / kStep == base / kStep;
  };
  for (const Service& service : project.services) {
    for (const auto& [name, attachment] : service.networks) {
      while (!all.contains(name) && std::ranges::any_of(all, is_taken) && base >> 24 == 172)
        base += kStep;
      all.try_emplace(name, os::Subnet{base + 2, 16, base + 1});
    }
  }
  return all;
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
    for (const auto& [network, attachment] : service.networks) {
      if (asker != nullptr && !asker->networks.contains(network)) continue;
      std::set<std::string> names = attachment.aliases;
      all.names.try_emplace(number, container + "." + network);
      names.insert({service.name, replica.name(), container, service.host_name, service.full_name});
      names.erase("");
      for (const std::string& name : names) {
        by_name[lower_case(name)].insert(number);
        by_name[lower_case(fmt::format("{}.{}", name, network))].insert(number);
      }
    }
    if (asker != nullptr && all.names.contains(number)) {
      for (const auto& [alias, target] : asker->links) {
        if (target == service.name) by_link[lower_case(alias)].insert(number);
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
  os::Addresses& addresses = setup.addresses;
  addresses.subnets.clear();
  addresses.table.resize(setup.node_names.size() + kProgramClientsMax + 1);
  std::map<std::string, size_t> positions;
  for (const auto& [name, subnet] : subnets_of(project)) {
    positions[name] = addresses.subnets.size();
    addresses.subnets.push_back(subnet);
  }
  // Fixed addresses come first, and machines that are no services last: most of them never run.
  std::vector<std::pair<size_t, size_t>> waiting;  // the machine and the subnet
  for (size_t number = first; const Replica& replica : replicas) {
    for (const auto& [name, attachment] : replica.service->networks) {
      if (!attachment.address) {
        waiting.emplace_back(number, positions.at(name));
      } else if (addresses.is_vacant(*attachment.address)) {
        addresses.table[number][positions.at(name)] = *attachment.address;
      } else {
        refuse_service(*replica.service, "two containers have the `ipv4_address` " +
                                             os::ip_text(*attachment.address));
      }
    }
    ++number;
  }
  for (size_t number = 0; number < addresses.table.size(); ++number) {
    if (number >= first && number < setup.node_names.size()) continue;
    for (const auto& [name, position] : positions) waiting.emplace_back(number, position);
  }
  std::vector<os::Subnet> rests = addresses.subnets;
  for (const auto& [number, position] : waiting) {
    uint32_t& ip = rests[position].first_ip;
    while (!addresses.is_vacant(ip) || ip == rests[position].gateway) ++ip;
    addresses.table[number][position] = ip;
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
    const auto is_given = [](const auto& one) { return one.second.address.has_value(); };
    rules.has_fixed_address = fixes_addresses || std::ranges::any_of(service.networks, is_given);
  }
}

}  // namespace tally::sim
