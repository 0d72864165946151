// TallyCluster runs Tally's own nodes in the simulator, together with the checks (oracles) that
// inspect their internal state. It also acts as the administrator who adds and removes members of
// the group.
#pragma once

#include <optional>
#include <set>
#include <vector>

#include "sim/raft/raft_cluster.h"
#include "sim/tally/directories.h"
#include "sim/tally/file_beliefs.h"
#include "sim/tally/local_reads.h"
#include "sim/tally/majority_oracle.h"
#include "sim/tally/tally_host.h"
#include "sim/tally/tally_oracles.h"

namespace tally::sim {

class TallyCluster : public RaftCluster {
 public:
  explicit TallyCluster(const RunEnv& run);

  const RaftHosts& raft_hosts() const override { return hosts_; }
  RaftOracles& oracles() override { return oracles_; }
  bool has_sessions() const override { return true; }
  bool has_status() const override { return true; }
  bool promises_service() const override { return true; }
  void watch_service(SimClients& clients) override { majority_.after_event(clients); }
  void begin_last_round(const std::vector<NodeId>& nodes) override;
  bool admit(const RaftHost& host, const Packet& packet, VirtualTime sent_at) override;
  void check_has_vote(const TallyHost& host);
  void check_step(RaftHost& host) override;
  std::optional<std::vector<Member>> next_members(
      const RaftHost& leader, const Fault& fault,
      const std::vector<uint32_t>& targets) const override;
  bool needs_new_disk(const RaftHost& leader, const RaftHost& host) const override;
  std::vector<uint32_t> stranded_hosts(const std::vector<uint32_t>& running) const override;
  void on_new_disk(const RaftHost& host) override;
  void start_local_reads() override { local_reads_.start(); }
  void stop_local_reads() override { local_reads_.stop(); }
  void finish_local_reads() override { local_reads_.finish(); }
  std::optional<Envelope> begin_local_read(const RaftHost& host) override {
    return local_reads_.begin_read(host.number());
  }

 protected:
  // For a subclass that adds hosts of its own kind.
  struct NoHosts {};
  TallyCluster(const RunEnv& run, NoHosts);
  TallyHost& host_at(size_t number) const { return static_cast<TallyHost&>(*hosts_[number]); }
  void begin_service(size_t group, const Members& members, const std::vector<NodeId>& nodes);
  bool can_connect(const RaftHost& one, const RaftHost& other) const;
  bool may_lack_entries(NodeId id) const;
  void connect_to_running_nodes(const TallyHost& host);
  std::vector<Member> members_for_next_step(const RaftHost& leader, const Fault& fault,
                                            const std::vector<uint32_t>& targets) const;

  const HostEnv env_;
  Workload& workload_;
  TallyOracles oracles_;
  MajorityOracle majority_{run_, *this, oracles_.answers()};
  LocalReads local_reads_;
  Directories directories_;
  std::vector<FileBeliefs> file_beliefs_{static_cast<size_t>(env_.params.nodes())};  // by host
  RaftHosts hosts_;
  // The last committed log entry that was passed to Workload::on_commit(). Each entry must be
  // passed to it exactly once, in order.
  LogIndex last_reported_index_;
  std::set<NodeId> with_lost_writes_;  // at any time, on any of their disks
};

}  // namespace tally::sim
