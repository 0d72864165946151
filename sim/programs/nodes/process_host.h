// ProcessHost is a host whose node is a real program. It is also the interface of the node's role,
// which says when the node starts, when it is ready, what its end means, and what must hold after
// healing:
//
//   role         starts                       its end                       after healing
//   ServerRole   with its host, every time    fails, unless a fault or the  it is up, and passes
//                                             file explains it              its probe
//   ServiceRole  after its `depends_on`       may finish a job, or lead to  the same, or it has
//                                             `restart`                     finished
//   TestRole     in a ready cluster, and      gives the verdict             it ends in time
//                perhaps again after healing
#pragma once

#include <string>
#include <string_view>
#include <vector>

#include "sim/programs/machines/program.h"
#include "sim/programs/nodes/failure_watch.h"
#include "sim/programs/nodes/node_delays.h"
#include "sim/programs/nodes/node_steps.h"
#include "sim/world/host.h"

namespace tally::sim {

// What the hosts of a run count together.
struct NodeRecords {
  uint64_t election_count = 0;  // how often a line has matched `leads_when`
  DelayRecord delays;
};

class ProcessHost : public Host {
 public:
  // What the phases of a run wait for.
  enum class Goal : uint8_t {
    kPrepared,  // its newest disk is ready for its first start
    kUp,
    kIdle,     // no operator works on it
    kWorking,  // it has passed the last check()
    kDone,     // the run may end
  };

  // ---- The role

  // The set-up is over, so clients work and faults happen from now on.
  virtual void on_cluster_ready() {}
  virtual bool has_reached(Goal goal) const = 0;
  // Begins to find out whether the node works.
  virtual void check() {}
  // Returns true if the program has ended for good, as it may.
  virtual bool has_finished() const { return false; }
  // All faults are over.
  virtual void heal() = 0;
  // All nodes work again.
  virtual void on_cluster_recovered() {}
  // How much longer than `recovers_within_ms` the cluster may take to work again after that.
  virtual Duration extra_recovery_time() const { return Duration(0); }
  // Returns true if the newest line that matches `leads_when` is that of the running program.
  virtual bool leads() const { return false; }
  // See Cluster::begin_fault().
  virtual bool begin_fault(const Fault& fault);
  virtual void end_fault(const Fault& fault);

  // ---- What all roles share

  uint64_t delay_count(const Fault& fault) const { return delays_.count_of(fault); }
  // Call this when the run has ended.
  void finish();
  void take_risk(std::string_view name, std::span<const NodeId> peers = {}) {
    take_step({StepType::kRisk, name, peers});
  }
  // Makes all its files durable.
  void write_back();
  void run_soon();

  const Program& program() const { return program_; }
  // What the node has reported when it last ran, and the same for the trace.
  const std::vector<Note>& last_notes() const { return notes_; }
  Effects step_effects() const;

  // The class Host explains the following functions.
  void jump_clock(Duration by) override;
  void set_seed(uint64_t seed) override;
  void choose_loss(Fault::Loss loss) override {
    program_.machine().lose_all_next(loss == Fault::CONTENTS);
  }
  bool has_node() const override { return program_.machine().is_running(); }
  bool is_spared(FaultKind kind) const override {
    if (programs_.setup.server_count() == 0 && kind == CLOCK_JUMP) return false;
    return is_shielded_ || (programs_.setup.is_spared(number()) && !can_hit_test(kind));
  }
  bool can_wait_at_step() const override { return true; }
  Duration restart_delay() const override { return programs_.setup.election_timeout / 2; }

 protected:
  ProcessHost(Programs& programs, NodeRecords& records, uint32_t number);

  // Gets each line that the program prints.
  virtual void read_log(std::string_view line) = 0;
  void destroy_node() override;

  void narrate_name() const;
  // REQUIRES: no program runs.
  void launch(const ProgramStart& start);
  // Returns when the node must run again.
  Time continue_watching();
  Time on_own_clock(VirtualTime at);

  Programs& programs_;
  NodeRecords& records_;
  std::vector<Note> notes_;
  Program program_;
  FailureWatch failures_{programs_, program_};
  NodeDelays delays_{programs_, program_, records_.delays};
  NodeSteps steps_{[this](const NodeStep& step) { return take_step(step); }};

 private:
  std::string launched_;  // the first word of the last command
};

}  // namespace tally::sim
