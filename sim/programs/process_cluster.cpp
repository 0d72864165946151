#include "sim/programs/process_cluster.h"

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <algorithm>
#include <set>

#include "core/check.h"
#include "core/draw.h"
#include "core/text.h"
#include "sim/programs/process_host.h"

namespace tally::sim {

ProcessCluster::ProcessCluster(const ClusterSetup& setup, const HostEnv& env, Workload& workload,
                               Tracing tracing)
    : programs_{.setup = setup, .env = env, .tracing = tracing}, workload_(workload) {
  CHECK(env.params.nodes() == std::ssize(setup.nodes));
  for (uint32_t number = 0; number < programs_.node_count(); ++number) {
    hosts_.push_back(std::make_unique<ProcessHost>(programs_, number));
  }
}

ClientConnections* ProcessCluster::connect_clients(SimClients& clients) {
  clients_ = programs_.setup.has_free_clients ? make_free_clients(programs_, clients)
                                              : make_driven_clients(programs_, clients, workload_);
  return clients_.get();
}

bool ProcessCluster::begin_fault(const Fault& fault, Host& host) {
  return static_cast<ProcessHost&>(host).begin_fault(fault);
}

void ProcessCluster::end_fault(const Fault& fault, Host& host) {
  static_cast<ProcessHost&>(host).end_fault(fault);
}

uint64_t ProcessCluster::digest() const {
  uint64_t all = 0;
  for (const Program* program : programs_.all) all = draw(all, program->machine().digest());
  return all;
}

// The clients watch the deadline, because they can say what has gone wrong. This one comes later.
std::optional<Duration> ProcessCluster::recovery_time() const {
  return programs_.setup.starts_within + programs_.setup.recovers_within + ms(1);
}

void ProcessCluster::report_lacks() {
  std::set<std::string> missed;
  for (const Program* program : programs_.all) {
    for (const auto& [lack, count] : program->machine().lacks()) {
      if (programs_.setup.harmless_lacks.contains(lack)) {
        programs_.remarks["the simulator lacks " + lack + ", which the file calls harmless"] +=
            count;
      } else {
        missed.insert(json_string(lack));
      }
    }
  }
  if (missed.empty()) return;
  programs_.oracles.give_up(
      fmt::format("the simulator lacks {}. If the programs can do without, list that as "
                  "harmless_lacks in the cluster file",
                  fmt::join(missed, ", ")));
}

void ProcessCluster::finish(RunResult& result) {
  clients_->judge(result);
  report_lacks();
  const auto can_lead = [](const Launch& node) { return !node.leads_when.empty(); };
  if (programs_.election_count == 0 && std::ranges::any_of(programs_.setup.nodes, can_lead)) {
    ++programs_.remarks["no line of any log contains the text of leads_when"];
  }
  result.remarks = programs_.remarks;
  result.inputs["the cluster file"] = programs_.setup.hash;
  for (const Program* program : programs_.all) result.inputs.merge(program->machine().inputs());
}

std::string ProcessCluster::save_files(const std::string& directory) {
  for (const auto& host : hosts_) {
    const Machine& machine = static_cast<const ProcessHost&>(*host).program().machine();
    std::string error = machine.save_files(fmt::format("{}/n{}", directory, host->id().value()));
    if (!error.empty()) return error;
  }
  return {};
}

}  // namespace tally::sim
