// MajorityOracle demands service while the faults go on: if a majority of the voters is up, with
// working disks and links among them, then a client that reaches these nodes gets a write committed
// within outage_ms_max(), whatever the other nodes and their links do. That time begins anew
// whenever one of the majority catches up.
//
// The ordinary clients may rest, or waste their time on other nodes. So a failed write only raises
// a suspicion. If it lasts, the oracle sends writes of its own to all nodes of the majority.
#pragma once

#include <cstdint>
#include <optional>
#include <vector>

#include "core/note.h"
#include "sim/raft/raft_cluster.h"
#include "sim/raft/snapshot_progress.h"
#include "sim/tally/answer_oracle.h"

namespace tally::sim {

class MajorityOracle {
 public:
  // All arguments must outlive this object.
  MajorityOracle(const RunEnv& run, RaftCluster& cluster, const AnswerOracle& answers)
      : run_(run), cluster_(cluster), answers_(answers) {}

  void after_event(SimClients& clients) {
    if (run_.hosts.queue.now() >= next_look_at_) look(clients);
  }
  void on_commit(const Entry& entry);
  void on_note(const RaftHost& host, const Note& note);

 private:
  // A bit for each host, by its number.
  using HostSet = uint32_t;
  // What is known of one host since the suspicion began.
  struct Watched {
    uint64_t start_count = 0;
    HostSet linked = 0;  // the hosts, itself included, with which it has had working links
    LogIndex durable_index;
    SnapshotProgress snapshots = {};
    VirtualTime caught_up_at;  // when one of the last two has grown
  };
  struct Suspicion {
    VirtualTime failed_at;
    VirtualTime since;
    // Later entries are no catching up, because clients and leaders add them in vain.
    LogIndex last_index;
    HostSet fit = 0;
    bool is_excused = false;
    std::vector<Watched> hosts = {};
  };

  void look(SimClients& clients);
  void suspect(VirtualTime failed_since);
  bool is_fit(const RaftHost& host) const;
  void exclude_faults();
  std::vector<NodeId> unserving_majority() const;
  void judge(const std::vector<NodeId>& majority);

  const RunEnv& run_;
  RaftCluster& cluster_;
  const AnswerOracle& answers_;
  VirtualTime looked_at_{};
  VirtualTime next_look_at_{};
  std::optional<Suspicion> suspicion_;
};

}  // namespace tally::sim
