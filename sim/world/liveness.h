// LivenessPhase is the last part of a run. All faults are over. Some nodes are healed, which means
// that the simulator has repaired and reconnected them. All other nodes are frozen, so they take no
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
//
// Each goal has a deadline, which is extended whenever the nodes make progress. Only work that
// existed when the goal was set counts as progress. Otherwise, a client that repeats its requests
// in vain would extend the deadline forever, because each request adds entries to the logs.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "core/note.h"
#include "core/types.h"
#include "sim/plan/scenario.pb.h"
#include "sim/world/cluster.h"
#include "sim/world/event_queue.h"
#include "sim/world/fault_runner.h"
#include "sim/world/host.h"
#include "sim/world/narrator.h"
#include "sim/world/oracles.h"
#include "sim/world/sim_clients.h"
#include "sim/world/sim_network.h"

namespace tally::sim {

class LivenessPhase {
 public:
  // The parts of the simulated world that this phase uses. They must outlive the LivenessPhase.
  struct Env {
    const Params& params;
    EventQueue& queue;
    SimNetwork& network;
    SimClients& clients;
    const Hosts& hosts;
    const Cluster& cluster;
    FaultRunner& faults;
    Oracles& oracles;
    Narrator& narrator;
  };
  explicit LivenessPhase(const Env& env);

  // Begins the liveness phase. The nodes whose ids are in `healed` are restarted or resumed if
  // necessary, and must then make progress.
  // REQUIRES: FaultRunner::stop() and SimNetwork::heal() were called.
  void begin(const std::vector<int64_t>& healed);
  // Call this for each trace event that a node reports during this phase. The phase uses these
  // events to notice progress in sending a snapshot, and handovers of leadership.
  void see_note(const Host& host, const Note& note);
  // Call this after each event of the phase, to check whether the nodes have reached the current
  // goal or have at least made progress.
  void after_event();
  // Handles an event of kind kPhase, which is scheduled for the deadline of the current goal.
  // Decides whether the nodes have met the goal.
  void on_deadline();

  // Returns true when this phase is over: either the nodes have reached all goals, or they cannot
  // reach them because no leader can be elected (see is_excused()).
  bool is_over() const { return goal_ == Goal::kNone; }
  // Returns true if the nodes made no progress, but Raft could not have elected a leader among them
  // anyway. In this case, the lack of progress is not a violation.
  bool is_excused() const { return excused_; }
  // Among the hosts of this phase, returns the one whose node has applied the most log entries. The
  // clients' answers are checked against this node's final state, because the other nodes may lag
  // behind.
  const Host& most_applied() const;

 private:
  enum class Goal : uint8_t { kEqualInSilence, kServe, kEqual, kStay, kNone };

  void heal(Host& host);
  void complete_healed();
  void set_goal(Goal goal);
  void next_goal();
  void ask_for_increment();
  uint64_t work_done() const;
  void wait_for_work();
  bool has_backlog() const;
  bool are_equal() const;
  bool are_able() const;
  bool has_better_voter() const;
  void report_failure();
  const Host* leader() const;
  Duration timeout_max() const;
  std::string healed_text() const;

  const Env env_;
  Goal goal_ = Goal::kNone;
  bool excused_ = false;
  // True if the deadline was already extended because the leader had a backlog of requests (see
  // has_backlog()). This is allowed only once.
  bool has_waited_for_backlog_ = false;
  // True if a handover of leadership happened at the very beginning of this phase. One change of
  // leader is then allowed, because a fault that has just ended may have caused the handover.
  bool is_old_transfer_ = false;
  VirtualTime begun_at_{};
  // The hosts that take part in this phase, as sorted host numbers (counted from 0). The simulator
  // has reconnected and restarted them, and their nodes must make progress.
  std::vector<uint32_t> healed_;
  // The nodes must make progress by this time. Whenever they do, the deadline is moved later. For
  // Goal::kStay, it is instead the time until which the leader must stay in office.
  VirtualTime deadline_{};
  // The highest log index that any node of this phase had when the current goal was set. Only work
  // on entries up to this index counts as progress. Each retry of a client adds an entry, so even a
  // stuck cluster would otherwise seem to make progress.
  LogIndex work_end_;
  // The highest result of work_done() so far. If work_done() returns a higher number, the nodes
  // have made progress.
  uint64_t work_done_ = 0;
  // A snapshot is sent in numbered pieces, and receiving a new piece counts as progress. For each
  // host, this is the highest piece number that its node has received.
  std::vector<uint64_t> pieces_;
  // The leader that must now stay in office, with its term and its priority. At the deadline, the
  // same node must still lead in the same term.
  NodeId leader_;
  Term leader_term_;
  uint64_t leader_priority_ = 0;
  // When the nodes of this phase first had the same log and the same state, or nullopt if they
  // never had. From then on, the voter with the highest priority has a limited time to become the
  // leader.
  std::optional<VirtualTime> equal_since_;
};

}  // namespace tally::sim
