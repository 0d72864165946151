#include "sim/programs/machines/project_network.h"

#include <fmt/format.h>

#include "core/check.h"
#include "sim/programs/machines/program.h"
#include "sim/world/sim_tcp.h"

namespace tally::sim {

ProjectNetwork::ProjectNetwork(const Programs& programs)
    : programs_(programs), addresses_(programs.setup.addresses) {
  if (!addresses_.table.empty()) addresses_.table.resize(programs.env.tcp->machine_count());
}

bool ProjectNetwork::is_running(uint32_t number) const {
  CHECK(programs_.all[number]->number() == number, "the nodes come first");
  return programs_.all[number]->machine().is_running();
}

void ProjectNetwork::connect(MachineOptions& options) const {
  const ClusterSetup& setup = programs_.setup;
  const ServiceRules* own = setup.service(options.number);
  const Neighbours& near = own != nullptr ? own->neighbours : setup.all_services;
  options.addresses = addresses_;
  for (uint32_t number = 0; number < programs_.env.tcp->machine_count(); ++number) {
    const bool is_service = setup.service(number) != nullptr;
    options.host_names.push_back(!is_service                ? setup.host_name(number)
                                 : number == options.number ? own->host_line
                                                            : "");
  }
  if (!setup.has_project()) return;
  os::NameDirectory& names = options.names.emplace();
  names.machines_of = [this, &near](const std::string& name) {
    std::optional<std::vector<uint32_t>> found;
    if (near.by_name.contains(name)) {
      found = near.by_name.at(name);
      std::erase_if(*found, [&](uint32_t number) { return !is_running(number); });
    } else if (programs_.setup.all_services.by_name.contains(name)) {
      found.emplace();
    }
    return found;
  };
  names.name_of = [this, &near](uint32_t number) {
    return near.names.contains(number) && is_running(number) ? near.names.at(number) : "";
  };
}

// As in Docker, it is the first that is free, which another service may have had. It is never the
// one from the boot, so that a second restart does not make up for the first.
bool ProjectNetwork::move(uint32_t number) {
  const ClusterSetup& setup = programs_.setup;
  CHECK(setup.can_move(number));
  const os::Addresses::Attachments old = addresses_.table[number];
  for (auto& [position, address] : addresses_.table[number]) {
    const os::Subnet& subnet = addresses_.subnets[position];
    uint32_t ip = subnet.first_ip;
    while (!addresses_.is_vacant(ip) || ip == subnet.gateway ||
           ip == setup.addresses.table[number].at(position))
      ++ip;
    if (!subnet.contains(ip)) continue;
    programs_.say(number, fmt::format("loses the address {}, and will have {}",
                                      os::ip_text(address), os::ip_text(ip)));
    address = ip;
    CHECK(addresses_.machine_at(ip) == number, "two machines have one address");
  }
  for (Program* program : programs_.all)
    program->machine().set_addresses(number, addresses_.table[number]);
  return addresses_.table[number] != old;
}

}  // namespace tally::sim
