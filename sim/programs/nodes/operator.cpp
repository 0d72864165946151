#include "sim/programs/nodes/operator.h"

#include <algorithm>

#include "core/text.h"

namespace tally::sim {

void Operator::on_start() {
  launch_ = next_launch_;
  kills_at_ = kNever;
}

void Operator::on_end() {
  for (const auto& [name, action] : actions_) ++action_counts_[name].unfinished;
  actions_.clear();
  probe_.reset();
}

void Operator::kill_at(Time at, const char* remark) {
  kills_at_ = at;
  kill_remark_ = remark;
}

bool Operator::kill_if_due(Time now) {
  if (now < kills_at_) return false;
  programs_.findings.remark(kill_remark_);
  program_.machine().kill();
  return true;
}

void Operator::begin_action(const std::string& name) {
  const Errand::Rules rules{.name = "the action " + printable(name),
                            .attempt_max = programs_.setup.recovers_within / 2,
                            .is_repeated = false};
  actions_.emplace_back(
      std::piecewise_construct, std::tuple(printable(name)),
      std::forward_as_tuple(programs_, program_, launch_->actions.at(name), rules));
  steps_.on_command(name);
}

Time Operator::run_actions(Time now) {
  Time next = kNever;
  for (auto& [name, action] : actions_) {
    next = std::min(next, action.step(now));
    if (!action.is_over()) continue;
    Attempts& attempts = action_counts_[name];
    ++(action.has_succeeded() ? attempts.good : attempts.bad);
    next = now;  // what it has left behind is gone
  }
  actions_.remove_if([](const auto& one) { return one.second.is_over(); });
  return next;
}

void Operator::set_checking(bool is_checking) {
  probe_.reset();
  is_checking_ = is_checking;
}

Time Operator::run_check(Time now, Time settled_at) {
  if (!launch_->probe) {
    is_checking_ = now < settled_at;
    return is_checking_ ? settled_at : kNever;
  }
  if (!probe_) {
    probe_.emplace(programs_, program_, *launch_->probe,
                   Errand::Rules{.name = "the probe",
                                 .attempt_max = programs_.setup.answers_within,
                                 .shows = Errand::Shows::kResults});
  }
  const Time next = probe_->step(now);
  if (probe_->has_succeeded()) set_checking(false);
  return next;
}

}  // namespace tally::sim
