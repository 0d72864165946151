// ServiceLife is what compose does for one container: it holds back the first start, runs
// `post_start`, and lets a service end for good. It also runs test commands there.
#pragma once

#include <cstddef>
#include <cstdint>
#include <functional>
#include <list>
#include <optional>
#include <string>

#include "sim/programs/machines/errand.h"
#include "sim/programs/machines/program.h"

namespace tally::sim {

class ServiceLife {
 public:
  // Gets the command that has ended. If it is not over, we have killed it.
  using OnEnd = std::function<void(const Errand&)>;

  // Docker takes about this long for a start, and projects rely on that.
  static constexpr Duration kStartTime = ms(500);

  ServiceLife(Programs& programs, Program& program)
      : programs_(programs), program_(program), rules_(*program.launch().service) {}

  const ServiceRules& rules() const { return rules_; }
  bool is_waiting() const { return state_ == State::kWaiting; }
  bool has_finished() const { return state_ == State::kFinished; }
  // Returns true while the machine is to have no program.
  bool rests() const { return state_ != State::kRunning; }
  bool has_met(StartCondition condition) const;
  // The command of `post_start` that has not succeeded yet.
  const std::optional<Errand>& hook() const { return hook_; }

  // Its dependencies are met. Returns false if that is no news.
  bool release();
  VirtualTime starts_at() const { return starts_at_; }
  void on_start();
  void on_healthy() { has_been_healthy_ = true; }
  // The program has ended by itself, `age` after its start. Returns true if that finishes the
  // service.
  bool finish(Duration age);
  // Says why an exit with 0 has not finished it, as further sentences of a verdict.
  std::string exit_advice() const;
  // All processes of the machine have ended, `age` after their start.
  void on_end(Duration age);

  void begin_command(const TemplateCommand& command, Duration limit, OnEnd on_end);
  void kill_commands();
  // Call this after the machine has run. Returns when both must run again.
  Time step(Time now);

 private:
  enum class State : uint8_t { kWaiting, kRunning, kFinished };

  void begin_hook(size_t position);
  bool has_succeeded() const;
  bool judge_end_after_fault(Duration age);

  Programs& programs_;
  Program& program_;
  const ServiceRules& rules_;
  State state_ = rules_.needs.empty() ? State::kRunning : State::kWaiting;
  VirtualTime starts_at_ = VirtualTime::max();
  bool has_started_ = false;  // with all of `post_start`
  bool has_been_healthy_ = false;
  Duration longest_life_{0};  // of those that have ended
  size_t hook_position_ = 0;
  std::optional<Errand> hook_;
  std::list<std::pair<OnEnd, Errand>> commands_;
};

}  // namespace tally::sim
