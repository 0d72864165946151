// A compose project, as `docker compose config` has resolved it. docs/reference/compose.md says
// what each key means. Its functions throw ProjectError.
#pragma once

#include <cstdint>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "sim/programs/config/cluster_file.h"
#include "sim/programs/models/program_data.h"

namespace tally::sim {

struct ProjectError {
  std::string text;
  bool is_environment = false;
};

struct ServiceMount {
  enum class Kind : uint8_t { kVolume, kBind, kTemporary };
  Kind kind = Kind::kVolume;
  std::string source{};  // a real path, the name of a volume, or "" for one of its own
  std::string subpath{};
  bool is_read_only = false;
  bool copies_image = false;
  bool is_in_memory = false;  // a volume that lasts only while a container uses it
};

// What the main program and `post_start` have in common.
struct ServiceCommand {
  std::optional<std::vector<std::string>> words;
  std::map<std::string, std::optional<std::string>> environment;  // nullopt removes a variable
  std::string user;
  std::string directory;
};

struct Service {
  struct Attachment {
    std::set<std::string> aliases;
    std::optional<uint32_t> address;
  };

  std::string name;
  std::string image;
  bool is_built = false;
  int64_t count = 1;
  std::optional<std::vector<std::string>> entrypoint;
  ServiceCommand command;
  std::vector<ServiceCommand> post_start;
  std::vector<std::string> groups;
  std::string stop_signal;
  std::optional<int64_t> memory_bytes;
  HealthCheck health;
  ServiceRules rules;  // as far as they need neither the image nor the numbers of nodes
  std::map<std::string, StartCondition> needs;
  std::map<std::string, ServiceMount> mounts;  // by their paths
  std::map<std::string, std::string> files;
  std::map<std::string, uint32_t> file_modes;
  std::string host_name;
  std::string full_name;  // with its domain, if it has one
  std::string container_name;
  std::map<std::string, Attachment> networks;           // by the name that Docker gives to each
  std::map<std::string, std::string> links;             // the service for each alias
  std::multimap<std::string, std::string> extra_hosts;  // addresses by name
  std::set<std::string> ports;
};

struct Replica {
  const Service* service;
  int64_t number;  // from 1

  std::string name() const;
};

struct Project {
  // In the order of their nodes.
  std::vector<Replica> replicas() const;

  std::string path;    // of its file, as the user has named it
  std::string folder;  // a whole path
  std::string name;
  std::string content;  // tells a replay whether the project has changed
  std::vector<Service> services;
  std::map<std::string, os::Subnet> subnets;  // of those networks that name one
};

// Tells by its name or its first character whether a file is no cluster file.
bool is_compose_file(const std::string& path);
// Asks compose, or else takes its saved output or that of `record`. Leaves the result there too,
// or only the project's name if the result may contain secrets.
Project load_project(const std::string& path, ComposeRecord& record,
                     std::set<std::string>& warnings);
// ---- service_keys.cpp
void read_services(const Datum& config, Project& project, std::set<std::string>& warnings);

// ---- These fill in `setup`, whose last nodes are the replicas.

// service_network.cpp. REQUIRES: all nodes have names.
void give_addresses(const Project& project, ClusterSetup& setup);
// The same file. REQUIRES: add_services() has run.
void connect_services(const Project& project, bool fixes_addresses, ClusterSetup& setup);
// service_machines.cpp. REQUIRES: all other nodes have been added.
void add_services(const Project& project, ClusterSetup& setup);
// service_volumes.cpp
void add_mounts(const Project& project, const Replica& replica, Launch& launch,
                ClusterSetup& setup);

[[noreturn]] void refuse_service(const Service& service, const std::string& reason);

}  // namespace tally::sim
