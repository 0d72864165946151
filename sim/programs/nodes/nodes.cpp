#include "sim/programs/nodes/nodes.h"

#include <algorithm>

namespace tally::sim {

Nodes::Nodes(Programs& programs) {
  const auto add = [&]<class Role>(std::type_identity<Role>, uint32_t number) {
    auto host = std::make_unique<Role>(programs, records, number);
    Role* added = host.get();
    all.push_back(std::move(host));
    return added;
  };
  for (uint32_t number = 0; number < programs.node_count(); ++number) {
    if (programs.setup.test == number) {
      test = add(std::type_identity<TestRole>(), number);
    } else if (programs.setup.nodes[number].service) {
      servers.push_back(services[number] = add(std::type_identity<ServiceRole>(), number));
    } else {
      servers.push_back(add(std::type_identity<ServerRole>(), number));
    }
  }
}

ServerRole* Nodes::server(uint32_t number) const {
  const auto found = std::ranges::find(servers, number, &ServerRole::number);
  return found == servers.end() ? nullptr : *found;
}

}  // namespace tally::sim
