// ProcessCluster runs the programs of a cluster file in the simulated world.
#pragma once

#include <memory>
#include <string>
#include <vector>

#include "sim/programs/program_clients.h"
#include "sim/programs/programs.h"
#include "sim/world/cluster.h"

namespace tally::sim {

class ProcessCluster final : public Cluster {
 public:
  // `setup` and `workload` must outlive the cluster.
  ProcessCluster(const ClusterSetup& setup, const HostEnv& env, Workload& workload,
                 Tracing tracing);
  ~ProcessCluster() override { programs_.narrator = nullptr; }

  const Hosts& hosts() const override { return hosts_; }
  Oracles& oracles() override { return programs_.oracles; }
  bool has_sessions() const override { return false; }
  bool has_status() const override { return false; }
  Reported reported() const override { return {false, false, false, false}; }
  // A cluster file does not say which nodes could do without the others.
  bool needs_all_nodes() const override { return true; }
  void after_step(Host& /*host*/) override {}
  std::optional<std::vector<Member>> next_members(
      const Host& /*leader*/, const Fault& /*fault*/,
      const std::vector<uint32_t>& /*targets*/) const override {
    return std::nullopt;
  }

  ClientConnections* connect_clients(SimClients& clients) override;
  void wake_client(uint32_t client) override { clients_->wake(client); }
  bool begin_fault(const Fault& fault, Host& host) override;
  void end_fault(const Fault& fault, Host& host) override;

  void set_narrator(Narrator& narrator) override { programs_.narrator = &narrator; }
  uint64_t digest() const override;
  std::optional<Duration> recovery_time() const override;
  void finish(RunResult& result) override;
  std::string save_files(const std::string& directory) override;

 private:
  void report_lacks();

  Programs programs_;
  Workload& workload_;
  Hosts hosts_;
  std::unique_ptr<ProgramClients> clients_;
};

}  // namespace tally::sim
