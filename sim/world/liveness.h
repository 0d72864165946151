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
  // The parts of the simulated world that a LivenessPhase uses. They must all outlive it.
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

  // Begins the phase. Restarts or resumes the nodes whose ids are in `healed`, if necessary. These
  // nodes must then make progress.
  // REQUIRES: FaultRunner::stop() and SimNetwork::heal() were called.
  void begin(const std::vector<int64_t>& healed);
  // Call this for each event that a node reports during this phase.
  void see_note(const Host& host, const Note& note);
  // Call this after each event once the faults have ended. If the nodes have reached their current
  // goal, such as committing a command, sets the next goal. If they have only got closer, extends
  // their deadline.
  void after_event();
  // Call this for each kPhase event, which marks the deadline of a goal. Decides whether the nodes
  // have passed, have failed, or get more time.
  void on_deadline();

  // Returns true if this last phase of the run has ended. Either the nodes have shown that they
  // work again, or they cannot show it because no leader can be elected (see is_excused()).
  bool is_over() const { return goal_ == Goal::kNone; }
  // Returns true if the nodes made no progress, but are not to blame for it: no leader could have
  // been elected, for example because too many nodes were damaged. The run does not fail in this
  // case.
  bool is_excused() const { return excused_; }
  // Returns the host whose node has applied the most log entries. Only the hosts that take part in
  // this phase are considered. The clients' answers are checked against this node's final state,
  // because the other nodes may lag behind.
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
  bool give_up_on_left_behind();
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
  // True if the nodes were already given extra time to make progress, because the leader had a
  // backlog of requests (see has_backlog()). This is allowed only once.
  bool has_waited_for_backlog_ = false;
  // Once the faults have ended, a change of leader normally fails the run. If this is true, one
  // change is allowed: a node has received a request to take over that may date from the time of
  // the faults.
  bool is_old_transfer_ = false;
  VirtualTime begun_at_{};
  // The hosts that the simulator has reconnected and restarted for this last phase of the run. They
  // must now make progress. The list holds host numbers (counted from 0), in ascending order.
  std::vector<uint32_t> healed_;
  // The time of the next check:
  // - Usually, the nodes must make progress by this time. Whenever they do, it is moved later.
  // - If the goal is kStay, the current leader must remain the leader until this time.
  VirtualTime deadline_{};
  // The highest log index on any participating node when the simulator began to wait for progress.
  // Later entries do not count as progress, because clients' retries add entries even to a stuck
  // cluster.
  LogIndex work_end_;
  // The highest value that work_done() has returned during the current wait. That function counts
  // stored, committed and applied entries, and received snapshot pieces. So a higher value means
  // that the nodes have made progress.
  uint64_t work_done_ = 0;
  // For each host: how far its node has got in receiving a snapshot, such as 3 after the third
  // piece. A node that receives further pieces is catching up, so it gets more time.
  std::vector<uint64_t> pieces_;
  // The leader, its term and its priority, as recorded when the goal kStay was set. No faults
  // happen in this phase, so the same node must keep leading in the same term, unless a voter has a
  // higher priority.
  NodeId leader_;
  Term leader_term_;
  uint64_t leader_priority_ = 0;
  // The time at which all participating nodes first had the same log and state, or nullopt until
  // then. From this time on, the leader has a limited time to hand leadership to any voter with a
  // higher priority.
  std::optional<VirtualTime> equal_since_;
};

}  // namespace tally::sim
