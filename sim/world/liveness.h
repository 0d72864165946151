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

  // Begins the last phase of a run, which checks that the cluster works again once the faults are
  // over. The nodes whose ids are in `healed` are restarted or resumed if necessary, and must then
  // make progress.
  // REQUIRES: FaultRunner::stop() and SimNetwork::heal() were called.
  void begin(const std::vector<int64_t>& healed);
  // Call this for each trace event that a node reports during the liveness phase, the final test of
  // whether the cluster recovers. These events show when a node has received a piece of a snapshot,
  // or was asked to take over as leader.
  void see_note(const Host& host, const Note& note);
  // Checks whether the nodes have made progress or reached their current goal, such as all
  // following one leader. Call this after each event in the last phase of the run, when the faults
  // are over.
  void after_event();
  // Decides whether the nodes have met their current goal in time, such as committing an increment.
  // Call this when the deadline for that goal arrives, as an event of kind kPhase.
  void on_deadline();

  // Returns true when the test of progress at the end of the run is over. Either the nodes have
  // reached all goals, such as committing an increment, or they cannot reach them because no leader
  // can be elected (see is_excused()).
  bool is_over() const { return goal_ == Goal::kNone; }
  // Returns true if the nodes made no progress, but are not to blame for it: no leader could have
  // been elected, for example because too many nodes were damaged. The run does not fail in this
  // case.
  bool is_excused() const { return excused_; }
  // Among the hosts that must make progress at the end of the run (healed_), returns the one whose
  // node has applied the most log entries. The clients' answers are checked against this node's
  // final state, because the other nodes may lag behind.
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
  // True if the nodes were already given extra time to make progress, because the leader had a
  // backlog of requests (see has_backlog()). This is allowed only once.
  bool has_waited_for_backlog_ = false;
  // True if a handover of leadership happened just after all faults had ended. A change of leader
  // without faults is normally a violation. But one of the last faults may have caused this
  // handover, so one change is allowed.
  bool is_old_transfer_ = false;
  VirtualTime begun_at_{};
  // The hosts whose nodes must make progress now that the faults are over. The simulator has
  // reconnected and restarted them. The list holds their host numbers (counted from 0), in
  // ascending order.
  std::vector<uint32_t> healed_;
  // The nodes must make progress by this time. Whenever they do, the deadline is moved later.
  // During the check that the leader stays in office (Goal::kStay), this is instead the time at
  // which that check ends.
  VirtualTime deadline_{};
  // Only work on log entries up to this index counts as progress. It is the highest index that any
  // node in healed_ had when the simulator began its current wait for them. Later entries do not
  // count, because each retry of a client adds one. Even a stuck cluster would otherwise seem to
  // make progress.
  LogIndex work_end_;
  // Used to notice progress. work_done() adds up how far the nodes have got in storing, committing
  // and applying entries, and in receiving snapshots. This is the highest sum so far.
  uint64_t work_done_ = 0;
  // For each host: the number of the furthest snapshot piece that its node has received. A snapshot
  // is sent piece by piece, and each new piece counts as progress.
  std::vector<uint64_t> pieces_;
  // The current leader, with its term and its priority. All faults are over, so the simulator
  // expects the same node to still lead in the same term at deadline_, unless a voter has a higher
  // priority.
  NodeId leader_;
  Term leader_term_;
  uint64_t leader_priority_ = 0;
  // The time at which all nodes in `healed_` first had the same log and the same state, or nullopt
  // if this has not happened yet. From then on, the voter with the highest leadership priority has
  // a limited time to become the leader.
  std::optional<VirtualTime> equal_since_;
};

}  // namespace tally::sim
