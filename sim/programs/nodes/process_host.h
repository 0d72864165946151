// ProcessHost is a host whose node is a real program. It prepares each new disk, learns from the
// log when the node is up and when it leads, and reports every exit that no fault explains.
#pragma once

#include <map>
#include <optional>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "sim/programs/machines/errand.h"
#include "sim/programs/machines/program.h"
#include "sim/programs/nodes/failure_watch.h"
#include "sim/programs/nodes/node_delays.h"
#include "sim/programs/nodes/replacement.h"
#include "sim/programs/nodes/service_life.h"
#include "sim/programs/nodes/test_watch.h"
#include "sim/world/host.h"

namespace tally::sim {

// What the hosts of a run count together.
struct NodeRecords {
  uint64_t election_count = 0;  // how often a line has matched `leads_when`
  DelayRecord delays;
};

class ProcessHost final : public Host {
 public:
  ProcessHost(Programs& programs, NodeRecords& records, uint32_t number);

  // See Cluster::begin_fault().
  bool begin_fault(const Fault& fault);
  void end_fault(const Fault& fault);
  uint64_t delay_count(const Fault& fault) const { return delays_.count_of(fault); }
  const AttemptsByName& action_counts() const { return operator_.action_counts(); }
  // Stops the program, so that it starts again with the command in `upgrade`. Also calls check().
  // REQUIRES: can_upgrade()
  void upgrade();
  bool can_upgrade() const { return program_.launch().upgrade && !operator_.is_upgraded(); }
  // Restarts a program that has met a full or failing disk. It may have shut itself down in part.
  void restart_after_disk_error();
  // Gives a new disk to a damaged node that has not passed, and returns whether it is one.
  bool replace_if_damaged();

  // Returns true until the newest disk is prepared.
  bool is_unprepared() const { return disk_state_ == DiskState::kBlank; }
  // Returns true if the program runs, and has printed the text of `ready_when`.
  bool is_up() const;
  // Begins to find out whether the node is a working member. has_passed() then becomes true as soon
  // as the node is up and its probe has succeeded.
  void check();
  bool has_passed() const { return !operator_.is_checking() && !replacement_.is_under_way(); }
  // Says why the node is not prepared, not up, or has not passed, without its name.
  std::string complaint() const;
  // The same in words that other runs share.
  std::string symptom() const;
  // Call this when the run has ended.
  void finish() { failures_.finish(); }
  // Returns true if the node has answered clients, but not since its last start, although one has
  // asked when it should have been up.
  bool has_fallen_silent() const;
  void take_risk(std::string_view name, std::span<const NodeId> peers = {}) {
    take_step({StepType::kRisk, name, peers});
  }
  // Makes all its files durable.
  void write_back();
  // Returns true during an action or a replacement, and while the operator waits for the program to
  // end.
  bool occupies_operator() const {
    return operator_.has_action() || replacement_.is_under_way() ||
           (has_node() && operator_.kills_at() != kNever);
  }

  // Null for a server. A test runs once, and its host stays up before and after that.
  const TestWatch* test() const { return test_.get(); }
  // The cluster is ready for the test.
  void release_test();
  // All faults are over.
  void heal();

  // Null unless the node is a service, and no test. After a change, call run_soon().
  ServiceLife* service() const { return service_.get(); }
  bool has_finished() const { return service_ && service_->has_finished(); }
  void run_soon();

  const Program& program() const { return program_; }
  // Returns true if both run the same command of the cluster file.
  bool is_like(const ProcessHost& other) const {
    return program_.launch().kind == other.program_.launch().kind &&
           operator_.is_upgraded() == other.operator_.is_upgraded();
  }
  bool leads() const { return life_.election != 0 && life_.election == records_.election_count; }
  // What the node has reported when it last ran, and the same for the trace.
  const std::vector<Note>& last_notes() const { return notes_; }
  Effects step_effects() const;

  // The class Host explains the following functions.
  void jump_clock(Duration by) override;
  void set_seed(uint64_t seed) override;
  void choose_loss(Fault::Loss loss) override {
    program_.machine().lose_all_next(loss == Fault::CONTENTS);
  }
  std::string damage(const Fault& fault) override;
  bool has_node() const override { return program_.machine().is_running(); }
  bool has_process() const override {
    return test_ || rests() || preparing_ || has_node() ||
           (replacement_.has_command() && replacement_.stage() != Stage::kLeaving);
  }
  bool is_spared(FaultKind kind) const override {
    return is_shielded_ || (programs_.setup.is_spared(number()) && !can_hit_test(kind));
  }
  bool can_wait_at_step() const override { return true; }
  Duration restart_delay() const override { return programs_.setup.election_timeout / 2; }
  std::string exit_text() const override { return exit_text_; }

 private:
  using Stage = Replacement::Stage;

  enum class Phase : uint8_t { kStarting, kReady, kAskedToStop };
  enum class DiskState : uint8_t {
    kBlank,  // until `prepare` has succeeded
    kSound,
    kDamaged,
    kCondemned,  // the damage has shown, so the next start is on a new disk
  };

  // What is known about the program since its last start.
  struct Life {
    Phase phase = Phase::kStarting;
    VirtualTime started_at{};
    uint64_t disk_trouble_count = 0;                  // of the machine
    std::optional<VirtualTime> disk_trouble_at = {};  // when that has last grown
    uint64_t election = 0;          // NodeRecords::election_count when it last said that it leads
    uint64_t inherited_change = 0;  // the last one of its former life, until it is up
  };

  void create_node() override;
  void destroy_node() override;
  void run_node() override;

  bool rests() const { return service_ && service_->rests(); }
  void start_program();
  void become_ready();
  int stop_signal() const;
  void ask_to_stop();
  void kill_at(Time at, const char* remark);
  void replace_disk();
  void lose_disk();
  bool begin_replacement();

  // Each returns when the node must run again.
  Time continue_preparing();
  Time continue_watching();
  Time continue_test();
  Time continue_waiting();
  Time continue_replacement();
  Time continue_operating();
  void read_log(std::string_view line);

  // ---- node_health.cpp
  bool has_damaged_disk() const { return disk_state_ >= DiskState::kDamaged; }
  void note_disk_trouble();
  bool gives_up_on_disk(const Ending& end) const;
  Duration age() const { return programs_.now() - life_.started_at; }
  std::string age_text() const;
  const char* exit_rule() const;
  bool judge_crash(const Ending& crash);
  bool is_stuck_in_replacement() const;
  Duration start_time() const;
  Duration settling_time_left() const;
  Duration watching_time_left() const;
  void judge_exit();
  std::string service_complaint() const;

  Programs& programs_;
  NodeRecords& records_;
  Life life_;
  std::vector<Note> notes_;
  std::string exit_text_;
  uint64_t disk_count_ = 1;
  uint64_t failed_start_count_ = 0;  // in a row; only with `may_exit`
  VirtualTime watched_until_{};      // a service cannot pass earlier
  bool has_been_up_ = false;

  Program program_;
  DiskState disk_state_ = program_.launch().prepare ? DiskState::kBlank : DiskState::kSound;
  std::optional<Errand> preparing_;
  std::unique_ptr<TestWatch> test_;
  std::unique_ptr<ServiceLife> service_;
  VirtualTime test_begins_at_ = VirtualTime::max();
  FailureWatch failures_{programs_, program_};
  NodeDelays delays_{programs_, program_, records_.delays};
  NodeSteps steps_{[this](const NodeStep& step) { return take_step(step); }};
  Operator operator_{programs_, program_, steps_};
  Replacement replacement_{programs_, program_, operator_, steps_};
};

}  // namespace tally::sim
