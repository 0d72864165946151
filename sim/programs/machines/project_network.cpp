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
    if (is_service && !near.names.contains(number)) options.addresses.apart.insert(number);
  }
  if (!setup.has_project()) return;
  os::NameDirectory& names = options.names.emplace();
  names.addresses_of = [this,
                        &near](const std::string& name) -> std::optional<std::vector<uint32_t>> {
    std::vector<uint32_t> ips;
    const auto found = near.by_name.find(name);
    if (found == near.by_name.end())
      return programs_.setup.all_services.by_name.contains(name) ? std::optional(ips)
                                                                 : std::nullopt;
    for (const uint32_t number : found->second) {
      if (is_running(number)) ips.push_back(addresses_.ip_of(number));
    }
    return ips;
  };
  names.name_of = [this, &near](uint32_t ip) {
    const auto found = near.names.find(addresses_.machine_at(ip));
    return found != near.names.end() && is_running(found->first) ? found->second : "";
  };
}

// As in Docker, it is the first that is free, which another service may have had. It is never the
// one from the boot, so that a second restart does not make up for the first.
void ProjectNetwork::move(uint32_t number) {
  const ClusterSetup& setup = programs_.setup;
  CHECK(setup.can_move(number));
  uint32_t ip = *setup.service(number)->first_address;
  while (!addresses_.is_vacant(ip) || setup.gateways.contains(ip) ||
         ip == setup.addresses.ip_of(number))
    ++ip;
  const uint32_t old = std::exchange(addresses_.table[number], ip);
  for (Program* program : programs_.all) program->machine().set_address(number, ip);
  programs_.say(number, fmt::format("loses the address {}, and will have {}", os::ip_text(old),
                                    os::ip_text(ip)));
}

}  // namespace tally::sim
