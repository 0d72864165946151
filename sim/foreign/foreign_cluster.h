// ForeignCluster lets the simulator run the nodes of a system other than Tally. It also applies
// those correctness checks that work for every system.
#pragma once

#include <algorithm>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "sim/foreign/foreign_host.h"
#include "sim/foreign/general_oracles.h"
#include "sim/raft/raft_cluster.h"

namespace tally::sim {

class ForeignCluster final : public RaftCluster {
 public:
  // Creates a cluster that runs `system`, with one simulated host per node.
  ForeignCluster(const RunEnv& run, std::unique_ptr<System> system)
      : RaftCluster(run), system_(std::move(system)) {
    const bool is_traced = run.tracing != Tracing::kNone;
    for (uint32_t number = 0; number < run.hosts.params.nodes(); ++number) {
      hosts_.push_back(
          std::make_unique<ForeignHost>(run.hosts, number, *system_, oracles_, is_traced));
    }
  }

  const RaftHosts& raft_hosts() const override { return hosts_; }
  RaftOracles& oracles() override { return oracles_; }
  bool has_sessions() const override { return false; }
  bool has_status() const override { return has_status_; }
  bool needs_all_nodes() const override { return system_->needs_all_nodes(); }

  void check_step(RaftHost& stepped) override {
    const auto& host = static_cast<const ForeignHost&>(stepped);
    has_status_ = has_status_ || host.node().status().has_value();
    const NodeStatus status = host.status();
    reported_.durable_index |= status.durable_index > LogIndex(0);
    reported_.commit_index |= status.commit_index > LogIndex(0);
    reported_.applied_index |= status.applied_index > LogIndex(0);
    reported_.leader |= !status.is_leader() && status.leader != kNoNode;
    oracles_.after_step({host.id(), host.start_count(), host.node(), &host.log(),
                         host.disk().unsynced_bytes() > 0});
  }
  Reported reported() const override { return reported_; }
  bool may_lead_without_entry() const override { return true; }

  std::map<std::string, uint64_t> reached() const override {
    std::map<std::string, uint64_t> all;
    for (const auto& host : hosts_) {
      for (const auto& [name, count] : static_cast<const ForeignHost&>(*host).reached()) {
        all[name] += count;
      }
    }
    return all;
  }

  std::optional<std::vector<Member>> next_members(
      const RaftHost& leader, const Fault& /*fault*/,
      const std::vector<uint32_t>& targets) const override {
    std::vector<Member> wanted;
    for (const uint32_t number : targets) wanted.push_back({.id = hosts_[number]->id()});
    const std::vector<Member>& voters = leader.members().list();
    const bool is_complete =
        std::is_permutation(wanted.begin(), wanted.end(), voters.begin(), voters.end());
    if (is_complete) return std::nullopt;
    return wanted;
  }

 private:
  const std::unique_ptr<System> system_;
  RaftHosts hosts_;
  GeneralOracles oracles_{hosts_};
  bool has_status_ = false;
  Reported reported_{false, false, false, false};
};

}  // namespace tally::sim
