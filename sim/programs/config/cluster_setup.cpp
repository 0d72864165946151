// What follows from a cluster file, once it has been read.
#include <fmt/format.h>

#include <algorithm>

#include "sim/plan/fault_kinds.h"
#include "sim/programs/config/cluster_file.h"
#include "sim/programs/config/real_files.h"
#include "sim/world/narrator.h"
#include "sim/world/stages.h"

namespace tally::sim {

std::map<std::string, std::string> usual_environment() {
  return {{"PATH", std::string(kProgramPath)}, {"HOME", "/data"}};
}

void add_simulator_variables(std::map<std::string, std::string>& all) {
  all["ANTITHESIS_OUTPUT_DIR"] = kSdkDirectory;
  all["ANTITHESIS_SDK_LOCAL_OUTPUT"] = kSdkOutput;
}

bool can_hit_test(FaultKind kind) {
  return traits_of(kind).scope != FaultScope::kHost || kind == SLOW_LOOPBACK || kind == BUSY ||
         kind == DELAY_THREADS || kind == STALL_THREADS;
}

bool ClusterSetup::shows_readiness() const {
  const auto shows = [](const Launch& node) { return node.probe || !node.ready_when.empty(); };
  return setup || has_project() || std::ranges::any_of(nodes, shows);
}

bool ClusterSetup::makes_work(size_t number) const {
  return test == number || (nodes[number].service && nodes[number].service->runs_commands);
}

bool ClusterSetup::is_spared(size_t number) const {
  return makes_work(number) || (nodes[number].service && nodes[number].service->runs_once);
}

bool ClusterSetup::needs_traffic() const {
  bool has_server = false;
  std::set<std::string> of_workload;
  std::set<std::string> of_servers;
  std::set<std::string> writable;
  for (size_t number = 0; number < nodes.size(); ++number) {
    has_server |= !is_spared(number);
    if (!nodes[number].service) continue;
    for (const auto& [path, mount] : nodes[number].service->container.mounts) {
      if (mount.kind != ContainerMount::Kind::kShared) continue;
      (makes_work(number) ? of_workload : of_servers).insert(mount.volume);
      if (!mount.is_read_only) writable.insert(mount.volume);
    }
  }
  const auto connects = [&](const std::string& volume) {
    return of_workload.contains(volume) && of_servers.contains(volume);
  };
  return has_project() && (test || !templates.empty()) && has_server &&
         std::ranges::none_of(writable, connects);
}

bool ClusterSetup::can_move(size_t number) const {
  return service(number) != nullptr && !service(number)->has_fixed_address && !is_spared(number);
}

// The services of a project start one after the other, and may migrate databases on the way.
Duration ClusterSetup::set_up_step_max() const {
  Duration start_period(0);
  Duration intervals(0);
  for (const Launch& node : nodes) {
    if (!node.service || !node.probe) continue;
    start_period = std::max(start_period, node.service->health.start_period);
    if (node.service->is_health_awaited) intervals += node.service->health.awaited_interval();
  }
  return (has_project() && !has_given_start_time ? ms(150'000) + start_period : starts_within) +
         intervals + recovers_within;
}

bool ClusterSetup::has_first_start() const {
  const auto prepares = [](const Launch& node) { return node.prepare.has_value(); };
  return shows_readiness() || std::ranges::any_of(nodes, prepares);
}

Duration ClusterSetup::calm_start(const Params& params) const {
  if (test && (has_stages(params) || shows_readiness() || server_count() == 0)) return Duration(0);
  if (!templates.empty()) return Duration(0);
  if (has_stages(params)) return election_timeout / 4;
  return shows_readiness() ? election_timeout / 2 : starts_within;
}

bool ClusterSetup::has_replicas() const {
  // Nothing says which services of a project have data. The reads of queues and mutexes change it.
  return data_nodes.size() > 1 && !has_project() && !test && !has_free_clients && has_judge() &&
         (model->traits().has_isolation || model->only_reads({{.function = model->row().reader}}));
}

std::optional<FaultKind> ClusterSetup::absence() const {
  // Clients notice a kill at once.
  for (const FaultKind kind : {KILL, PARTITION, PAUSE}) {
    if (faults.contains(kind)) return kind;
  }
  return std::nullopt;
}

bool ClusterSetup::replaces_members() const {
  return std::ranges::any_of(nodes, [](const Launch& node) { return node.member.has_value(); });
}

std::string Launch::search_path() const {
  const auto is_path = [](const std::string& one) { return one.starts_with("PATH="); };
  return std::ranges::find_if(start.environment, is_path)->substr(5);
}

std::string ClusterSetup::host_name(size_t number) const {
  if (number < node_names.size()) return node_names[number];
  // A service may well be called client1.
  return fmt::format("{}client{}", has_project() ? "tally-" : "", number - node_names.size());
}

void ClusterSetup::give_files(const Launch& launch, MachineOptions& options) const {
  options.image = launch.start.image;
  options.volumes = launch.volumes;
  options.files = launch.files;
  if (!own_folder.empty()) {
    options.copies_real_files = true;
    options.hides = [folder = own_folder](const std::string& path) {
      return is_hidden_from_test(folder, path);
    };
  }
  if (launch.service) {
    options.container = launch.service->container;
    options.hides = [](const std::string& path) { return is_hidden_from_test("", path); };
    if (launch.actions.empty()) return;
  }
  for (const auto& mount : mounts) {
    if (!options.image || lies_within(mount.first, kClusterFolder)) options.mounts.insert(mount);
  }
}

}  // namespace tally::sim
