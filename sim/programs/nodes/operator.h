// Operator looks after one node. It chooses the version that runs, runs actions and the probe, and
// kills a program that must go. All times are on the clock of that machine.
#pragma once

#include <list>
#include <optional>
#include <string>

#include "sim/programs/machines/errand.h"
#include "sim/programs/nodes/node_steps.h"
#include "sim/world/steps/work.h"

namespace tally::sim {

class Operator {
 public:
  Operator(Programs& programs, Program& program, NodeSteps& steps)
      : programs_(programs), program_(program), steps_(steps) {}

  // The commands of the version that has started last.
  const Launch& launch() const { return *launch_; }
  bool is_upgraded() const { return next_launch_ != &program_.launch(); }
  // Takes effect with the next start.
  void upgrade() { next_launch_ = program_.launch().upgrade.get(); }

  void on_start();
  // All processes of the machine have ended.
  void on_end();

  // The program is killed then, unless it has ended.
  void kill_at(Time at, const char* remark);
  Time kills_at() const { return kills_at_; }
  bool kill_if_due(Time now);

  void begin_action(const std::string& name);
  bool has_action() const { return !actions_.empty(); }
  // Returns when to call it again.
  Time run_actions(Time now);
  const AttemptsByName& action_counts() const { return action_counts_; }

  // A check finds out whether the node is a working member. It lasts through restarts.
  void set_checking(bool is_checking);
  bool is_checking() const { return is_checking_; }
  // Ends the check once the probe has succeeded, or without one at `settled_at`. Returns when to
  // call it again. REQUIRES: is_checking(), and the node is up.
  Time run_check(Time now, Time settled_at);
  const std::optional<Errand>& probe() const { return probe_; }

 private:
  Programs& programs_;
  Program& program_;
  NodeSteps& steps_;
  const Launch* launch_ = &program_.launch();
  const Launch* next_launch_ = launch_;
  Time kills_at_ = kNever;
  const char* kill_remark_ = "";
  bool is_checking_ = false;
  std::optional<Errand> probe_;
  std::list<std::pair<std::string, Errand>> actions_;  // with their names
  AttemptsByName action_counts_;
};

}  // namespace tally::sim
