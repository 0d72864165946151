// Cluster is the world's interface to the system under test. It has the hosts and the clients'
// protocol, leads the run through its phases, adds faults of its own, and judges the run.
//
// RaftCluster (sim/raft) implements it for nodes with leaders and logs, and ProcessCluster
// (sim/programs) for real programs. To simulate a system of your own, use sim/foreign/system.h.
#pragma once

#include <cstdint>
#include <functional>
#include <optional>
#include <string>
#include <vector>

#include "sim/plan/plan.h"
#include "sim/world/digest.h"
#include "sim/world/host.h"
#include "sim/world/oracles.h"
#include "sim/world/run.h"

namespace tally::sim {

class FaultRunner;

// The parts of the world that a cluster uses. They outlive it, but `faults` exists only from
// Cluster::start() on.
struct RunEnv {
  HostEnv hosts;
  const RunSpec& spec;
  Workload& workload;
  ClientSchedule& clients;
  FaultRunner& faults;
  Narrator& narrator;
  Story* story;  // null unless RunSpec::explain is true
  RunResult& result;
  Tracing tracing;
};

class Cluster {
 public:
  explicit Cluster(const RunEnv& run) : run_(run) {}
  virtual ~Cluster() = default;
  Cluster(const Cluster&) = delete;

  // Complete after start().
  const Hosts& hosts() const { return all_hosts_; }
  const NodeNames& node_names() const { return node_names_; }
  virtual Oracles& oracles() = 0;

  // ---- The course of a run

  // Schedules the first events.
  virtual void start() = 0;
  // Returns false if an event kClientTimer is out of date. It then does not count as an event.
  virtual bool take_timer(const Event& /*event*/) { return true; }
  // Handles kPhase, kStage, kDeliver, kLocalRead and the events of clients.
  virtual void on_event(const Event& event) = 0;
  // Called each time that the host's node has run.
  virtual void after_step(Host& host) = 0;
  // Called at the end of each event. Adds what the world cannot see to the digest, the story and
  // the chronicle.
  virtual void record(Digest& digest) = 0;
  // Called between two events.
  virtual void after_event() = 0;
  bool is_over() const { return is_over_; }
  // Called if the run has too many events, or if a CHECK fails. That is a violation, unless this
  // function calls Oracles::give_up().
  virtual void on_breakdown(const std::string& /*why*/) {}
  // Judges the run after its last event, and adds the final state to the digest.
  virtual void finish(Digest& digest) = 0;
  // May let the run go on after its verdict, and returns what to add to the violation's message.
  // `step` handles one more event, or returns false if the run cannot go on.
  virtual std::string follow_up(const std::function<bool()>& /*step*/) { return {}; }
  // Adds statistics to RunEnv::result, also after a failed CHECK.
  virtual void fill_counts() {}
  // Describes the message that an event kDeliver or kClientReceive carries.
  virtual std::string text_of(const Packet& /*packet*/) const { return {}; }
  // Copies the files of the nodes into n1, n2 and so on below `directory`, which exists and is
  // empty. Called after finish(). Returns an error message, or "".
  virtual std::string save_files(const std::string& /*directory*/) { return {}; }

  // ---- The targets and triggers of faults

  // Returns null if no node leads.
  virtual const Host* leader() const = 0;
  // The hosts at which the roles LEADER, LEADER_MAJORITY and LEADER_MINORITY aim.
  struct Side {
    // The leader, or its likeliest successor, and then the other voters. Empty if no node runs.
    std::vector<uint32_t> voters;
    size_t quorum = 0;
  };
  virtual Side leaders_side() const = 0;
  // Returns true if a condition about logs holds. Sets `subject` to the host that has met it.
  virtual bool is_met(const Condition& /*condition*/, std::optional<uint32_t>& /*subject*/) {
    return false;
  }

  // ---- Faults

  // Carries out a fault of a kind that FaultRunner does not know, on one target. Returns false if
  // it has no effect.
  virtual bool begin_fault(const Fault& fault, Host& host) = 0;
  // Called every Fault::period_ms for such a fault, and once for FALSE_ALARM. `step` counts from 0.
  virtual void step_fault(const Fault& fault, const std::vector<uint32_t>& targets,
                          const std::vector<uint32_t>& peers, uint64_t step) = 0;
  // Called when any fault stops acting on a host.
  virtual void end_fault(const Fault& fault, Host& host) = 0;
  // Returns a number that grows whenever the nodes use what this fault disturbs. Until then, it has
  // no effect. Nullopt: it has one in any case. `links` is FaultRunner's table of those that it
  // hits.
  virtual std::optional<uint64_t> exposure_to(const Fault& /*fault*/,
                                              const std::vector<uint32_t>& /*targets*/,
                                              const std::vector<bool>& /*links*/) const {
    return std::nullopt;
  }
  // Returns false, with an excuse, if no correct system could survive damage to this disk.
  virtual bool may_damage(const Host& host) = 0;
  // `is_killed` is true if a fault has ended only the process.
  virtual void on_node_down(const Host& /*host*/, bool /*is_killed*/) {}

 protected:
  // Schedules the first start of all nodes.
  void power_on();
  // Counts what a node has reported, and lets it trigger faults.
  void count_note(const Host& host, NoteKind kind, NodeId peer = kNoNode);
  // Ends all faults, and lets clients begin no further operations.
  void end_faults();
  // Gives a run that has passed the verdict kVacuous if no client has got an answer that can be
  // checked, or if none of its faults has happened.
  void check_if_vacuous(bool needs_answers);

  const RunEnv run_;
  Hosts all_hosts_;
  NodeNames node_names_;
  bool is_over_ = false;
};

}  // namespace tally::sim
