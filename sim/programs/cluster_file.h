// Reads a cluster file (cluster.proto), checks it, and works out what runs on each machine.
#pragma once

#include <cstdint>
#include <map>
#include <set>
#include <string>
#include <vector>

#include "sim/plan/scenario.pb.h"
#include "sim/process/machine.h"
#include "sim/programs/client_models.h"

namespace tally::sim {

// What runs on one machine. All placeholders are filled in.
struct Launch {
  ProgramStart start;
  std::map<std::string, std::string> files;
  uint32_t processor_count = 1;
  // The rest is only for nodes.
  std::vector<std::string> first_start;
  std::string leads_when;
  bool may_exit = false;
};

struct ClusterSetup {
  std::vector<Launch> nodes;
  // One for each client that any run can have. Empty for the built-in Redis client.
  std::vector<Launch> clients;
  int64_t client_count = 0;
  bool has_free_clients = false;
  uint16_t redis_port = 0;
  const ClientModel* model = nullptr;  // null: free clients that print no history
  std::set<std::string> operations;    // the functions that are drawn
  Duration election_timeout{0};
  Duration starts_within{0};
  Duration answers_within{0};
  Duration recovers_within{0};
  std::set<FaultKind> faults;
  std::set<std::string> harmless_lacks;
  std::map<std::string, std::string> mounts;
  uint64_t hash = 0;  // of the file, without its comments and layout
};

// The host name of a machine: n1, n2 and so on, and then client0, client1 and so on.
std::string machine_name(size_t number, size_t node_count);

// Returns "", or the first error as "file:line:column: reason".
std::string read_cluster_file(const std::string& path, ClusterSetup& setup);

}  // namespace tally::sim
