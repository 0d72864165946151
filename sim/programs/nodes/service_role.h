// ServiceRole is the role of a compose project's container. It is a server whose operator is
// Docker, which holds back the first start, runs `post_start` and health checks, and lets a service
// end for good. The commands of test templates run there too.
#pragma once

#include <cstddef>
#include <cstdint>
#include <functional>
#include <list>
#include <optional>
#include <string>

#include "sim/programs/nodes/health_checks.h"
#include "sim/programs/nodes/server_role.h"

namespace tally::sim {

class ServiceRole final : public ServerRole {
 public:
  // Gets the command that has ended. If it is not over, we have killed it.
  using OnEnd = std::function<void(const Errand&)>;

  ServiceRole(Programs& programs, NodeRecords& records, uint32_t number);

  const ServiceRules& rules() const { return rules_; }
  bool has_met(StartCondition condition) const;
  // Its dependencies are met. REQUIRES: is_waiting()
  void release();
  // After these, call run_soon().
  void begin_command(const TemplateCommand& command, Duration limit, OnEnd on_end);
  void kill_commands();
  // Returns true if only a health check that begins after this time can tell whether it works.
  bool awaits_health_check(VirtualTime since) const;
  // The boot is out of time. From now on, a check that has never passed, and that no service waits
  // for, is only a remark.
  void give_up_on_health();
  // If Docker keeps restarting it, returns the longest pause that may come next.
  Duration next_pause() const;
  uint64_t move_count() const { return move_count_; }

  // The base classes explain the following functions.
  bool has_reached(Goal goal) const override;
  void check() override;
  bool has_finished() const override { return stage_ == Stage::kFinished; }
  Duration extra_recovery_time() const override;
  Duration restart_delay() const override;
  bool is_backing_off() const override { return programs_.now() < restarts_at_; }
  bool begin_fault(const Fault& fault) override;
  void end_fault(const Fault& fault) override;
  bool is_up() const override;
  bool is_waiting() const override { return stage_ == Stage::kWaiting; }
  FailureText complaint() const override;
  std::string symptom() const override;
  bool has_process() const override { return rests() || ServerRole::has_process(); }

 private:
  enum class Stage : uint8_t { kWaiting, kRunning, kFinished };

  void create_node() override;
  void destroy_node() override;
  void run_node() override;
  void start_program() override;
  int stop_signal() const override { return rules_.stop_signal; }
  void ask_to_stop() override;
  Time continue_commands() override;
  Time continue_check() override;
  const Errand* probe() const override { return health_ ? health_->newest() : nullptr; }
  Duration settling_time() const override;
  std::string slow_probe_advice() const override;
  bool excuse_abort(const Ending& crash) override;
  void judge_own_exit(const ProgramExit& exit) override;

  // Returns true while the machine is to have no program.
  bool rests() const { return stage_ != Stage::kRunning; }
  std::string name() const;
  bool has_been_healthy() const { return health_ && health_->has_ever_passed(); }
  bool needs_health() const { return health_ && (has_been_healthy() || !has_given_up_on_health_); }
  void move();
  void set_interface(bool is_there);
  void back_off();
  void begin_hook(size_t position);
  // The program has exited with 0. Returns true if that finishes the service.
  bool is_job_done();
  bool judge_end_after_fault();
  // All processes of the machine have ended.
  void on_end();

  const ServiceRules& rules_ = *program_.launch().service;
  Stage stage_ = rules_.needs.empty() ? Stage::kRunning : Stage::kWaiting;
  VirtualTime starts_at_ = VirtualTime::max();  // after release()
  bool has_started_ = false;                    // with all of `post_start`
  std::optional<HealthChecks> health_;
  VirtualTime checked_since_{};  // earlier health checks do not count for check()
  bool has_given_up_on_health_ = false;
  int moving_fault_count_ = 0;
  uint64_t move_count_ = 0;
  Duration pause_{0};  // before its last restart by `restart`
  VirtualTime restarts_at_{};
  bool is_between_jobs_ = false;  // it has succeeded, and `restart` will repeat it
  Duration longest_life_{0};      // of those that have ended
  size_t hook_position_ = 0;
  std::optional<Errand> hook_;  // the command of `post_start` that has not succeeded yet
  std::list<std::pair<OnEnd, Errand>> commands_;
};

}  // namespace tally::sim
