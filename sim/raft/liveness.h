// LivenessPhase is the last part of a run. All faults are over. Some nodes are healed, which means
// that the simulator has restored and reconnected them. All other nodes are frozen, so they take no
// part any more. The healed nodes must now make progress, and have to reach these goals one after
// the other:
//
// - Only if the parameter workload.silent_end is set: the healed nodes reach the same state while
//   no client can reach them. This shows whether a node can catch up without new writes.
// - They commit one increment for a client.
// - They all follow one leader, and have the same durable log and the same state.
// - The leader stays the leader for some time, because nothing is wrong with it. Only a voter with
//   a higher priority may replace it, and must then stay the leader itself.
// - In the end, no healed voter has a higher priority than the leader. A leader may pause for a
//   long time before it hands leadership over, so this goal has a later deadline.
// - In the last round, disks and links become ordinary, and all clients go on for a while. Every
//   request must succeed or meet a stated limit (service_oracle.h, sim/tally/answer_oracle.h).
//   Every healed member must serve a write and a read at each port and in each group.
//
// Each goal has a deadline, which is extended whenever the nodes make progress. Only work that
// existed when the goal was set counts as progress. Otherwise, a client that repeats its requests
// in vain would extend the deadline forever, because each request adds entries to the logs.
#pragma once

#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "core/note.h"
#include "core/types.h"
#include "sim/plan/scenario.pb.h"
#include "sim/raft/raft_cluster.h"
#include "sim/raft/sim_clients.h"
#include "sim/raft/snapshot_progress.h"
#include "sim/world/event_queue.h"
#include "sim/world/fault_runner.h"
#include "sim/world/narrator.h"
#include "sim/world/sim_network.h"

namespace tally::sim {

class LivenessPhase {
 public:
  // The parts of the simulated world that a LivenessPhase uses. They must all outlive it.
  struct Env {
    const Params& params;
    EventQueue& queue;
    SimNetwork& network;
    SimClients& clients;
    ClientSchedule& schedule;
    const RaftHosts& hosts;
    RaftCluster& cluster;
    FaultRunner& faults;
    RaftOracles& oracles;
    Narrator& narrator;
  };
  explicit LivenessPhase(const Env& env);

  // Begins the last phase of the run, which checks that the cluster recovers from the faults.
  // `healed` lists the ids of the nodes that must recover. They are restarted or resumed if
  // necessary.
  // REQUIRES: FaultRunner::stop() and SimNetwork::heal() were called.
  void begin(const std::vector<int64_t>& healed);
  // Once the faults have ended, call this for each event that a node reports, such as "received a
  // piece of a snapshot".
  void on_note(const RaftHost& host, const Note& note);
  // Call this when a message reaches a node. A failure names the last message of each late node.
  void on_message(const RaftHost& host, const Packet& packet, const Workload& workload);
  // Checks how far the cluster has recovered, and gives it more time if it is making progress. Call
  // this after every event once the faults have ended.
  void after_event();
  // Called when the deadline for the cluster's recovery arrives. Decides whether the nodes have
  // passed, have failed, or get more time.
  void on_deadline();

  // Returns true once the simulator can stop waiting, because the cluster has either recovered from
  // the faults or cannot possibly recover.
  bool is_over() const { return goal_ == Goal::kNone; }
  // Returns true if the cluster is stuck through no fault of its own, for example because too few
  // undamaged nodes remain to elect a leader.
  bool is_excused() const { return excused_; }
  // Returns the host that has applied the most log entries, among those that were brought back up
  // after the faults. We check the clients' answers against this host's state, because the other
  // hosts may lag behind.
  const RaftHost& most_applied_host() const;

 private:
  enum class Goal : uint8_t {
    kStart,  // a server needs time to start
    kConvergeWithoutClients,
    kCommitTestCommand,
    kConverge,
    kKeepLeader,
    kServeClients,
    kNone
  };

  void continue_healing();
  // The first respect in which a node differs from the leader.
  enum class Lag : uint8_t { kNone, kDown, kLeader, kLog, kDurable, kApplied, kState };
  Lag lag_of(const RaftHost& host, const RaftHost& leader_host) const;
  bool record_gaps();
  bool leads_without_entry() const;
  std::string lag_text() const;
  std::string last_message_text(const RaftHost& host) const;

  // ---- liveness_round.cpp
  void make_ordinary();
  void begin_last_round();
  void continue_last_round();
  void fail_last_round();

  bool heal(RaftHost& host);
  bool heal_until_quorum();
  void set_goal(Goal goal);
  void next_goal();
  void send_test_command();
  uint64_t measure_progress() const;
  void wait_for_progress();
  bool has_backlog() const;
  bool exclude_stranded_hosts();
  bool has_first_group_converged() const;
  bool can_elect_leader() const;
  bool has_higher_priority_voter() const;
  void report_failure();
  const RaftHost* leader() const;
  Duration election_timeout_max() const;
  Duration progress_time_max() const;
  std::string healed_text() const;

  const Env env_;
  Goal goal_ = Goal::kNone;
  bool excused_ = false;
  // A leader with a backlog of requests may miss the deadline without being stuck. It then gets
  // extra time, but only once. This flag is set when it has had that extra time.
  bool has_waited_for_backlog_ = false;
  // Once the faults are over, a change of leader normally fails the run. But a leadership transfer
  // may still have been under way when the faults ended. If so, this flag is set, and one change is
  // allowed.
  bool allows_leader_change_ = false;
  VirtualTime begun_at_{};
  std::vector<uint64_t> start_counts_;  // by host, at the beginning
  bool is_ordinary_ = false;            // disks and links are
  VirtualTime load_ends_at_{};
  size_t open_question_count_ = 0;  // of the last round
  // The hosts that were brought back up after the faults, and must now recover. Holds host numbers
  // (from 0), sorted.
  std::vector<uint32_t> healed_;
  // This deadline is used in two ways:
  // - While we wait for the nodes to do something, such as commit a command, it is a timeout. Any
  //   progress extends it.
  // - At the very end (kKeepLeader), the same leader must stay in office until this time. It is
  //   then not extended.
  VirtualTime deadline_{};
  // Clients keep retrying, and each retry adds a log entry, so even a stuck cluster's logs keep
  // growing. The simulator therefore measures progress only on the entries that already existed
  // when it began to wait. This is the index of the last of these entries.
  LogIndex progress_index_max_;
  // How much work, such as committing entries, the recovering nodes have done so far. If this
  // number stops growing, they may be stuck.
  uint64_t progress_ = 0;
  // For each healed host: the fewest applied entries by which it was seen to be behind.
  std::map<uint32_t, uint64_t> gaps_;
  std::vector<SnapshotProgress> snapshots_;  // by host
  // The node that is expected to remain the leader, with its term and priority. Only a voter with a
  // higher priority may replace it.
  NodeId leader_;
  Term leader_term_;
  uint64_t leader_priority_ = 0;
  bool was_first_group_level_ = false;  // at any time since the goal was set
  // The time at which the recovered nodes all reached the same log and state, or nullopt if they
  // have not yet. From then on, the voter with the highest priority has a limited time to become
  // the leader.
  std::optional<VirtualTime> converged_at_;
  std::map<uint32_t, std::pair<VirtualTime, Packet>> last_messages_;  // by host
  const Workload* workload_ = nullptr;                                // describes them
};

}  // namespace tally::sim
