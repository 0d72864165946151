// Reads a cluster file (cluster.proto), checks it, and works out what runs on each machine.
#pragma once

#include <cstdint>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <string_view>
#include <vector>

#include "sim/plan/scenario.pb.h"
#include "sim/programs/config/service_rules.h"
#include "sim/programs/findings/findings.h"
#include "sim/programs/models/model.h"
#include "sim/programs/process/machine.h"

namespace tally::sim {

// Where the `check` program finds the history in EDN.
inline constexpr std::string_view kHistoryPath = "/run/history.edn";

// The limit of the parameter `workload.clients`.
inline constexpr int64_t kProgramClientsMax = 64;

// How a node is replaced with a new member.
struct MemberCommands {
  ProgramStart remove;
  ProgramStart add;
  std::vector<std::string> join_arguments;
};

// What runs on one machine. All placeholders are filled in.
struct Launch {
  std::string search_path() const;

  ProgramStart start;
  Volumes volumes = MachineOptions().volumes;
  std::map<std::string, std::string> files;
  uint32_t processor_count = 1;
  uint64_t memory_bytes = MachineOptions().memory_bytes;
  // The rest is only for nodes.
  // Names the node in the name of a failure, and is the same for all nodes of its kind.
  std::string title;
  int kind = 0;  // which `nodes` of the file it comes from
  std::vector<std::string> first_start;
  std::string leads_when;
  std::vector<std::string> fails_when;
  bool may_exit = false;
  std::vector<uint64_t> yield_points;
  std::string ready_when;
  std::optional<ProgramStart> prepare;
  std::optional<ProgramStart> probe;
  std::shared_ptr<const Launch> upgrade;  // differs only in its commands
  std::optional<MemberCommands> member;
  std::map<std::string, ProgramStart> actions;  // by name
  std::shared_ptr<ServiceRules> service;        // null unless it comes from a compose project
};

struct ClusterSetup {
  std::vector<Launch> nodes;
  // One for each client that any run can have. Empty for the built-in Redis client.
  std::vector<Launch> clients;
  std::optional<Launch> setup;  // runs on the machine of the last client
  std::optional<Launch> check;
  std::optional<uint32_t> test;      // the number of the node whose program runs once
  bool tests_after_healing = false;  // then it runs twice
  std::string own_folder;            // in which the test of a command line begins, or ""
  std::vector<uint32_t> data_nodes;  // the numbers of those that {node} can be
  // Like `clients`, but for each of data_nodes, and all at that node. Empty unless they use {node}.
  std::vector<std::vector<Launch>> readers;
  int64_t client_count = 0;
  bool has_free_clients = false;
  uint16_t redis_port = 0;
  int64_t value_bytes_max = 0;
  std::shared_ptr<const ClusterModel> model;
  Allowances allowances;
  bool may_draw_harsh_disk = true;
  bool has_given_start_time = false;
  std::string date;  // at which the wall clocks start, as in RFC 3339
  int64_t epoch_s = 0;
  Duration election_timeout{0};
  Duration starts_within{0};
  Duration answers_within{0};
  Duration recovers_within{0};
  std::set<FaultKind> faults;
  std::set<std::string> harmless_lacks;
  std::map<std::string, std::string> mounts;
  std::vector<std::string> node_names;
  Neighbours all_services;  // as machines see them that are no services
  os::Addresses addresses;  // at the boot
  std::vector<TestTemplate> templates;
  ComposeRecord compose;                   // its `config` is there if the cluster has a project
  std::map<std::string, ImagePtr> images;  // by their real paths or tags
  std::set<std::string> warnings;
  bool blames_computer = false;  // for the error of read_cluster_file()
  uint64_t hash = 0;             // of the file, without its comments and layout

  // Clients are client0, client1 and so on.
  std::string host_name(size_t number) const;
  // Returns null unless the machine is a service.
  const ServiceRules* service(size_t number) const {
    return number < nodes.size() ? nodes[number].service.get() : nullptr;
  }
  // Returns true if MOVE_ADDRESS can hit the node.
  bool can_move(size_t number) const;
  bool has_project() const { return compose.has_config(); }
  // Returns false if only the nodes themselves can cause work.
  bool has_workload() const { return test || client_count > 0; }
  // Returns true if the node meets only the faults that can_hit_test().
  bool is_spared(size_t number) const;
  // Returns true if the node runs the test, or commands of a template.
  bool makes_work(size_t number) const;
  // Returns true if a project has such nodes, and only the network connects them with the others.
  bool needs_traffic() const;
  // The time for each step of the set-up.
  Duration set_up_step_max() const;
  // Sets which files the machine has.
  void give_files(const Launch& launch, MachineOptions& options) const;
  // Returns true if the programs show when the cluster is ready.
  bool shows_readiness() const;
  // Returns true if the test does not begin with the run.
  bool has_first_start() const;
  // The time for one attempt of `prepare` or `setup` in the set-up: half of that for their step.
  Duration set_up_attempt_max() const { return (starts_within + recovers_within) / 2; }
  // When random faults and free clients begin, counted from the beginning of the test.
  Duration calm_start(const Params& params) const;
  bool replaces_members() const;
  // All servers have actions with these names.
  const std::map<std::string, ProgramStart>& actions() const {
    return (test == 0U ? nodes.back() : nodes.front()).actions;
  }
  size_t server_count() const { return nodes.size() - (test ? 1 : 0); }
  // Returns false if only the user's own programs judge answers.
  bool has_judge() const { return !model->traits().oracles.empty(); }
  // Returns true if a driver can be told which of data_nodes to ask.
  bool can_choose_node() const { return clients.empty() || !readers.empty(); }
  // Returns true if several nodes have data that the final reads should come from.
  bool has_replicas() const;
  // How a node is taken away apart from the plan, if the file survives any way.
  std::optional<FaultKind> absence() const;
  uint32_t node_of_client(size_t client) const { return data_nodes[client % data_nodes.size()]; }
};

// Returns "", or the first error as "file:line:column: reason". Also takes a compose file, for
// which it needs `setup.compose`.
std::string read_cluster_file(const std::string& path, ClusterSetup& setup);
// The same for a cluster whose only node runs this test.
std::string read_test_command(const TestCommand& command, ClusterSetup& setup);

// The variables that programs have unless they are given others.
std::map<std::string, std::string> usual_environment();
void add_simulator_variables(std::map<std::string, std::string>& all);
// Only faults of the network and of threads can.
bool can_hit_test(FaultKind kind);

}  // namespace tally::sim
