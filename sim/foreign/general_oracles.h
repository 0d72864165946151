// GeneralOracles checks the rules that hold for every system with a leader and a replicated log. It
// uses only what the nodes tell about themselves (see SystemNode in sim/foreign/system.h).
//
// - election safety: A term has at most one leader.
// - leader completeness: A new leader has every entry that was committed in an earlier term.
// - state machine safety: A committed entry never changes, and all nodes commit the same entries.
//   After the same entry, all nodes have the same counters.
// - monotone: The term of a running node never decreases.
#pragma once

#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <vector>

#include "sim/foreign/foreign_host.h"
#include "sim/raft/raft_oracles.h"

namespace tally::sim {

class GeneralOracles final : public RaftOracles {
 public:
  // `hosts` must outlive this object.
  explicit GeneralOracles(const RaftHosts& hosts) : hosts_(hosts) {}

  // A running node that is to be checked. `start_count` says how often the node has been started,
  // so a new value shows that it has restarted.
  struct RunningNode {
    NodeId id;
    uint64_t start_count;
    const SystemNode& node;
    // What is known of its log. If this is null, the node is asked for every entry.
    const LogView* log = nullptr;
    bool has_unsynced_writes = false;
  };
  // Call this each time that a node has run.
  void after_step(const RunningNode& running);

  LogIndex committed_index() const override { return commit_index_max_; }
  bool is_quorum(const std::vector<NodeId>& ids) const override;

 private:
  // An entry that at least one node has committed.
  struct Committed {
    // The first node that we saw commit this entry. It is kNoNode if we missed the entry, because a
    // snapshot replaced it before we could read the log.
    NodeId node;
    // The term in which that node committed the entry.
    Term committed_in;
    // The term of the entry, and a hash of its content.
    Term term;
    std::optional<uint64_t> hash;
    uint64_t unsynced_start = 0;  // see Leader
  };
  struct Leader {
    NodeId node;
    // If the node had unsynced writes when it reported this: its start_count. Otherwise 0.
    uint64_t unsynced_start = 0;
  };
  // A hash of one node's counters after it applied a log entry. Every other node must have the same
  // hash after that entry.
  struct State {
    NodeId node;
    uint64_t hash = 0;
  };
  // Some checks compare a node's new status with its old one, for example to see that its term
  // never decreases. This struct holds the old status. It is reset when the node restarts.
  struct PreviousStatus {
    uint64_t start_count = 0;
    NodeStatus status;
  };

  std::string hint(NodeId node, uint64_t unsynced_start) const;
  bool differs_from_committed(const RunningNode& running, LogIndex index) const;
  void check_leader(const RunningNode& running, const NodeStatus& status);
  void check_committed(const RunningNode& running, const NodeStatus& status, LogIndex checked);
  void check_state(const RunningNode& running, LogIndex applied);

  const RaftHosts& hosts_;
  std::map<NodeId, PreviousStatus> previous_statuses_;
  std::map<Term, Leader> leaders_;
  // All committed entries. The first element is the entry at index 1.
  std::vector<Committed> committed_;
  std::map<LogIndex, State> states_;
  LogIndex commit_index_max_;
  bool has_last_index_ = false;  // whether any node has reported one
};

}  // namespace tally::sim
