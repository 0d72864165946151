// ProcessHost is a host whose node is a real program. It prepares each new disk, learns from the
// log when the node is up and when it leads, runs the operator's commands, and reports every exit
// that no fault explains.
#pragma once

#include <list>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "sim/programs/errand.h"
#include "sim/programs/failure_watch.h"
#include "sim/programs/programs.h"
#include "sim/world/host.h"

namespace tally::sim {

class ProcessHost final : public Host {
 public:
  ProcessHost(Programs& programs, uint32_t number);

  // See Cluster::begin_fault().
  bool begin_fault(const Fault& fault);
  void end_fault(const Fault& fault);
  uint64_t delay_count(const Fault& fault) const;
  // Stops the program, so that it starts again with the command in `upgrade`. Also calls check().
  // REQUIRES: can_upgrade()
  void upgrade();
  bool can_upgrade() const { return program_.launch().upgrade && !is_upgraded_; }
  // Restarts a program that has met a full or failing disk. It may have shut itself down in part.
  void restart_after_disk_error();
  // Gives a new disk to a damaged node that has not passed, and returns whether it is one.
  bool replace_if_damaged();

  // Returns true until the newest disk is prepared.
  bool is_unprepared() const { return needs_preparing_; }
  // Returns true if the program runs, and has printed the text of `ready_when`.
  bool is_up() const;
  // Begins to find out whether the node is a working member. has_passed() then becomes true as soon
  // as the node is up and its probe has succeeded.
  void check();
  bool has_passed() const { return !is_checked_ && change_ == Change::kNone; }
  // Says why the node is not prepared, not up, or has not passed, without its name.
  std::string complaint() const;
  // The same in words that other runs share.
  std::string symptom() const;
  // Call this when the run has ended.
  void finish() { failures_.finish(); }
  // Returns true if the node has answered clients, but not since its last start, although one has
  // asked when it should have been up.
  bool has_fallen_silent() const;
  // Makes all its files durable.
  void write_back();
  // Returns true during an action or a replacement, and while the operator waits for the program to
  // end.
  bool occupies_operator() const {
    return !actions_.empty() || change_ != Change::kNone ||
           (has_node() && life_.killed_at != kNever);
  }

  const Program& program() const { return program_; }
  // Returns true if both run the same command of the cluster file.
  bool is_like(const ProcessHost& other) const {
    return program_.launch().kind == other.program_.launch().kind &&
           is_upgraded_ == other.is_upgraded_;
  }
  bool leads() const { return life_.election != 0 && life_.election == programs_.election_count; }
  // What the node has reported when it last ran, and the same for the trace.
  const std::vector<Note>& last_notes() const { return notes_; }
  Effects step_effects() const;

  // The class Host explains the following functions.
  void jump_clock(Duration by) override;
  void set_seed(uint64_t seed) override;
  std::string damage(const Fault& fault) override;
  bool has_node() const override { return program_.machine().is_running(); }
  bool has_process() const override {
    return preparing_ || has_node() || (member_command_ && change_ != Change::kLeaving);
  }
  bool can_wait_at_step() const override { return true; }
  Duration restart_delay() const override { return programs_.setup.election_timeout / 2; }
  std::string exit_text() const override { return exit_text_; }

 private:
  // What is known about the program since its last start.
  struct Life {
    VirtualTime started_at{};
    uint64_t earlier_disk_trouble_count = 0;
    bool was_asked_to_stop = false;
    bool has_said_ready = false;
    Time killed_at = kNever;  // by the operator, unless it has ended by then
    const char* kill_remark = "";
    uint64_t election = 0;  // Programs::election_count when it last said that it leads
  };

  // How far the node's replacement with a new member has come. Whatever fails leads to kRemoving.
  enum class Change : uint8_t {
    kNone,
    kLeaving,   // `remove_member` runs beside the program
    kRemoving,  // it runs alone
    kRemoved,   // the next start is on a new disk
    kAdding,    // `prepare` runs, and then `add_member`
    kJoining,   // the program runs, and has not passed its probe
  };

  struct DelayFault {
    int64_t from_ms = 0;
    uint64_t count = 0;
  };

  // ---- process_delays.cpp
  bool begin_delays(const Fault& fault);
  void end_delays(const Fault& fault);
  void on_delay(const DelayOrder& order, int64_t begin_ms, int tid);

  // ---- process_members.cpp
  bool begin_replacement();
  void resume_replacement();
  void start_member_command();
  Time continue_replacement();
  bool excuse_exit_in_replacement(const ProgramExit& exit);
  void end_replacement();
  bool is_stuck_in_replacement() const;

  // ---- process_steps.cpp
  bool on_program_step(StepType type, std::string_view text);
  void take_action_step(const std::string& name);

  void create_node() override;
  void destroy_node() override;
  void run_node() override;
  void choose_launch();
  void ask_to_stop();
  void start_program();
  void replace_disk();
  void lose_disk();
  Time continue_preparing();
  Time continue_errands();
  void read_log(std::string_view line);
  bool has_met_disk_error() const;
  Duration settling_time_left() const;
  void judge_exit();
  Time continue_watching();
  void kill_at(Time at, const char* remark);
  void run_soon();

  Programs& programs_;
  Life life_;
  std::vector<Note> notes_;
  std::string exit_text_;
  uint64_t disk_count_ = 1;
  uint64_t failed_start_count_ = 0;  // in a row; only with `may_exit`
  bool needs_preparing_;
  bool has_damaged_disk_ = false;  // since it was last new
  bool has_noticed_damage_ = false;
  bool has_been_up_ = false;
  bool is_upgraded_ = false;
  bool is_checked_ = false;  // see check()
  Change change_ = Change::kNone;
  std::string change_failure_;  // the last setback of the replacement, and its symptom
  std::string change_symptom_;
  VirtualTime waits_at_ = VirtualTime::min();  // for a fault at a step
  VirtualTime spared_until_{};                 // see NodeStep::is_spared
  std::set<std::string> error_steps_;
  std::map<int64_t, DelayFault> delay_faults_;  // by their ids
  Program program_;
  const Launch* launch_ = &program_.launch();  // or its upgrade, from the next start on
  FailureWatch failures_{programs_, program_};
  // These end with the program's processes.
  std::optional<Errand> preparing_;
  std::optional<Errand> probe_;
  std::optional<Errand> member_command_;
  std::list<std::pair<std::string, Errand>> actions_;  // with their names
};

}  // namespace tally::sim
