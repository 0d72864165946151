// The nodes of a run of real programs. This is the one place that chooses their roles.
#pragma once

#include <cstdint>
#include <map>
#include <memory>
#include <vector>

#include "sim/programs/nodes/service_role.h"
#include "sim/programs/nodes/test_role.h"

namespace tally::sim {

struct Nodes {
  explicit Nodes(Programs& programs);
  Nodes(const Nodes&) = delete;

  // Returns null for the test.
  ServerRole* server(uint32_t number) const;

  NodeRecords records;
  std::vector<std::unique_ptr<ProcessHost>> all;  // by their numbers
  std::vector<ServerRole*> servers;               // including the services
  std::map<size_t, ServiceRole*> services;        // by their numbers
  TestRole* test = nullptr;
};

}  // namespace tally::sim
