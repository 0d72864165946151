// ServerRole is the role of a node that must keep running. It prepares each new disk, learns from
// the log when the node is up and when it leads, and reports every exit that no fault explains.
#pragma once

#include <optional>
#include <string>

#include "sim/programs/machines/errand.h"
#include "sim/programs/nodes/process_host.h"
#include "sim/programs/nodes/replacement.h"

namespace tally::sim {

class ServerRole : public ProcessHost {
 public:
  ServerRole(Programs& programs, NodeRecords& records, uint32_t number);

  // The class ProcessHost explains the following functions.
  bool has_reached(Goal goal) const override;
  void check() override;
  void heal() override;
  bool leads() const override {
    return life_.election != 0 && life_.election == records_.election_count;
  }
  bool begin_fault(const Fault& fault) override;

  const AttemptsByName& action_counts() const { return operator_.action_counts(); }
  bool has_action() const { return operator_.has_action(); }
  // Stops the program, so that it starts again with the command in `upgrade`. Also calls check().
  // REQUIRES: can_upgrade()
  void upgrade();
  bool can_upgrade() const { return program_.launch().upgrade && !operator_.is_upgraded(); }
  // Restarts a program that has met a full or failing disk. It may have shut itself down in part.
  void restart_after_disk_error();
  // Gives a new disk to a damaged node that has not passed, and returns whether it is one.
  bool replace_if_damaged();

  // Returns true if the program runs, and has printed the text of `ready_when`.
  virtual bool is_up() const;
  // After check(), this becomes true as soon as the node is up and its probe has succeeded.
  bool has_passed() const { return !operator_.is_checking() && !replacement_.is_under_way(); }
  // Returns true while other nodes hold back its first start.
  virtual bool is_waiting() const { return false; }
  // Says why the node is not prepared, not up, or has not passed, without its name.
  virtual FailureText complaint() const;
  // The same in words that other runs share.
  virtual std::string symptom() const;
  // Returns true if the node has answered clients, but not since its last start, although one has
  // asked when it should have been up.
  bool has_fallen_silent() const;
  // Returns true if both run the same command of the cluster file.
  bool is_like(const ServerRole& other) const {
    return program_.launch().kind == other.program_.launch().kind &&
           operator_.is_upgraded() == other.operator_.is_upgraded();
  }

  // The class Host explains the following functions.
  std::string damage(const Fault& fault) override;
  bool has_process() const override {
    return preparing_ || has_node() ||
           (replacement_.has_command() && replacement_.stage() != Stage::kLeaving);
  }
  std::string exit_text() const override { return exit_text_; }

 protected:
  void create_node() override;
  void destroy_node() override;
  void run_node() override;

  // ---- What Docker does otherwise than an operator

  virtual void start_program();
  virtual int stop_signal() const;
  virtual void ask_to_stop();
  // Runs further commands beside the program, and returns when to call it again.
  virtual Time continue_commands() { return kNever; }
  // REQUIRES: the node is up, and is being checked. Returns when to call it again.
  virtual Time continue_check();
  // The attempt that tells why the node has not passed, or null.
  virtual const Errand* probe() const { return operator_.probe() ? &*operator_.probe() : nullptr; }
  // A program that has run for so long has started well.
  virtual Duration settling_time() const { return start_time(); }
  virtual std::string slow_probe_advice() const { return {}; }
  // Returns true if the node may crash thus, although its disk is sound.
  virtual bool excuse_abort(const Ending& /*crash*/) { return false; }
  // The program has ended, and no fault explains that.
  virtual void judge_own_exit(const ProgramExit& exit);

  void kill_at(Time at, const char* remark);
  Duration age() const { return programs_.now() - life_.started_at; }
  Duration start_time() const;
  Duration watching_time_left() const;
  void watch_until(VirtualTime at) { watched_until_ = at; }
  // The program has ended as it may, and starts again.
  void count_restart(bool has_failed);
  void report_exit(const FailureText& advice);

  Operator operator_{programs_, program_, steps_};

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

  void read_log(std::string_view line) override;
  void become_ready();
  void replace_disk();
  void lose_disk();
  bool begin_replacement();

  // Each returns when the node must run again.
  Time continue_preparing();
  Time continue_replacement();
  Time continue_operating();

  // ---- server_health.cpp
  bool has_damaged_disk() const { return disk_state_ >= DiskState::kDamaged; }
  void note_disk_trouble();
  bool gives_up_on_disk(const Ending& end) const;
  std::string age_text(VirtualTime at) const;
  const char* exit_rule() const;
  bool judge_crash(const Ending& crash);
  bool is_stuck_in_replacement() const;
  Duration settling_time_left() const { return settling_time() - age(); }
  void judge_exit();

  Life life_;
  std::string exit_text_;
  uint64_t disk_count_ = 1;
  uint64_t failed_start_count_ = 0;  // in a row; only with `may_exit`
  VirtualTime watched_until_{};      // it cannot pass earlier
  bool has_been_up_ = false;
  DiskState disk_state_ = program_.launch().prepare ? DiskState::kBlank : DiskState::kSound;
  std::optional<Errand> preparing_;
  Replacement replacement_{programs_, program_, operator_, steps_};
};

}  // namespace tally::sim
