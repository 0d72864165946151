// ProcessCluster runs the programs of a cluster file in the simulated world.
#pragma once

#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "sim/programs/clients/client_alarm.h"
#include "sim/programs/clients/program_clients.h"
#include "sim/programs/clients/replica_turns.h"
#include "sim/programs/machines/errand.h"
#include "sim/programs/machines/program.h"
#include "sim/programs/nodes/nodes.h"
#include "sim/world/cluster.h"
#include "sim/world/stages.h"

namespace tally::sim {

class ProcessCluster final : public Cluster {
 public:
  // `setup` must outlive the cluster.
  ProcessCluster(const ClusterSetup& setup, const RunEnv& run);
  ~ProcessCluster() override { programs_.narrator = nullptr; }

  // The class Cluster explains the following functions.
  Oracles& oracles() override { return findings_.oracles(); }
  void start() override;
  void on_event(const Event& event) override;
  void after_step(Host& host) override;
  void record(Digest& digest) override;
  void after_event() override;
  // The emulation may be at fault, so this says nothing about the programs.
  void on_breakdown(const std::string& why) override { findings_.give_up(why); }
  void finish(Digest& digest) override;
  std::string follow_up(const std::function<bool()>& step) override;
  std::string save_files(const std::string& directory) override;
  const Host* leader() const override;
  Side leaders_side() const override;
  bool begin_fault(const Fault& fault, Host& host) override;
  void step_fault(const Fault& fault, const std::vector<uint32_t>& targets,
                  const std::vector<uint32_t>& peers, uint64_t step) override;
  void end_fault(const Fault& fault, Host& host) override;
  std::optional<uint64_t> exposure_to(const Fault& fault, const std::vector<uint32_t>& targets,
                                      const std::vector<bool>& links) const override;
  bool may_damage(const Host& host) override;

 private:
  // A run goes through these in order. Without a set-up or a boot, it begins with kTest.
  enum class Phase : uint8_t {
    kPrepare,       // until the disks of all nodes are prepared
    kFirstStart,    // until the faults with Trigger.first_start are over
    kComeUp,        // until all nodes are up
    kSetUp,         // until `setup` has succeeded
    kJoin,          // until all probes have passed
    kSettle,        // in a boot, if nothing shows readiness: for starts_within_ms
    kClients,       // in a boot: the clients' programs start, and write the bulk load
    kFirstCommand,  // of a test template
    kTest,          // clients work and faults happen, for Params.duration_ms or until a test ends
    kActions,       // the nodes are healed; until the last action has ended
    kRejoin,        // until all probes have passed again
    kTurn,          // of ReplicaTurns, if there is one; kRejoin follows it again
    kLastWork,      // until the clients and a test are done
  };

  struct Traffic {
    uint64_t contact_count = 0;  // by all nodes, also in vain
    uint64_t work_count = 0;     // sends by those that ClusterSetup::makes_work()
  };

  // ---- process_phases.cpp
  void enter(Phase phase);
  bool is_complete() const;
  bool is_test_over() const { return nodes_.test != nullptr && nodes_.test->is_judged(); }
  bool waits_for(const ProcessHost& node) const;
  bool extend_for_restarts();
  void on_deadline();
  FailureText complaints() const;
  VirtualTime settled_at() const;
  bool boots_servers() const { return has_stages(run_.spec.params) && !is_lone_test(run_.spec); }
  void schedule_faults();
  void begin_stage(uint64_t stage);
  void end_solo();
  void take_own_seed();
  void set_noise(const Params& params);
  void begin_clients();
  void begin_bulk_load();
  void begin_turn();
  void heal();
  void run_setup();
  void release_services();
  Traffic traffic() const;
  bool is_warming_up() const;

  // ---- process_scene.cpp
  void write_cores_if_due();
  std::optional<Scene> find_scene() const;
  Scene scene_of_hang() const;
  Scene scene_of_hanging_test() const;
  Scene scene_of_answers(const Finding& finding) const;

  bool is_left_out(const ServerRole& node) const;
  bool has_failed(const ServerRole& node) const;
  bool can_do_without(const Program& program, const std::string& lack) const;
  void report_lacks();
  void add_remarks();
  void count_work();

  CallHistory history_;
  Findings findings_;
  Programs programs_;
  Nodes nodes_{programs_};
  EarlyAnswers early_answers_{programs_.setup, nodes_.all};
  std::unique_ptr<ProgramClients> clients_;
  ReplicaTurns turns_{programs_, history_};
  bool has_turn_ = false;
  bool awaits_end_of_solo_ = false;
  Phase phase_ = Phase::kPrepare;
  VirtualTime entered_at_{};
  VirtualTime deadline_{};             // of the phase
  Duration restart_allowance_{0};      // by which extend_for_restarts() has moved the deadline
  bool awaits_health_checks_ = false;  // the first ones after the deadline
  VirtualTime healed_at_{};
  std::optional<Program> setup_machine_;
  std::optional<Errand> setup_;
  bool has_setup_said_complete_ = false;
  Traffic first_traffic_;  // when the test began
  bool has_written_cores_ = false;
  ClientAlarm setup_alarm_;
  const ServerRole* upgraded_last_ = nullptr;
};

}  // namespace tally::sim
