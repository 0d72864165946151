#include "sim/programs/nodes/service_life.h"

#include <fmt/format.h>

#include <algorithm>
#include <tuple>
#include <utility>

#include "core/text.h"
#include "sim/world/fault_runner.h"

namespace tally::sim {

bool ServiceLife::has_met(StartCondition condition) const {
  if (condition == StartCondition::kCompleted) return has_finished();
  return condition == StartCondition::kHealthy ? has_been_healthy_ : has_started_ || has_finished();
}

bool ServiceLife::release() {
  if (starts_at_ != VirtualTime::max()) return false;
  starts_at_ = programs_.now() + kStartTime;
  return true;
}

void ServiceLife::on_start() {
  state_ = State::kRunning;
  if (!rules_.has_input) program_.machine().close_input();
  begin_hook(0);
}

void ServiceLife::begin_hook(size_t position) {
  hook_.reset();
  hook_position_ = position;
  if (position == rules_.post_start.size()) {
    has_started_ = true;
    return;
  }
  hook_.emplace(programs_, program_, rules_.post_start[position],
                Errand::Rules{"post_start", programs_.setup.set_up_attempt_max()});
}

bool ServiceLife::has_succeeded() const {
  const std::optional<ProgramExit> exit = program_.machine().exit();
  return exit && !exit->has_failed();
}

// Compose does not say whether a service is a job or a server, so this goes by what it has done.
// Returns false if it is certainly a server.
bool ServiceLife::judge_end_after_fault(Duration age) {
  const bool has_served = program_.recorder().accepted_at().has_value();
  const bool gives_up = age < std::min(longest_life_, programs_.setup.starts_within);
  if (has_been_healthy_ || (has_served && gives_up)) return false;
  const std::string name = printable(programs_.setup.host_name(program_.number()));
  if ((!has_served && !gives_up) || rules_.restart == ServiceRules::Restart::kOnFailure) {
    programs_.findings.remark(name + " exits with 0 after a fault, and counts as a finished job");
    return true;
  }
  programs_.findings.doubt(fmt::format(
      "{} exits with 0 {}. Give it a `healthcheck` if it is a server, or `restart: on-failure` if "
      "it is a job that may end",
      name,
      has_served ? "after a fault, although it has served others" : "just after its restart"));
  return true;
}

bool ServiceLife::finish(Duration age) {
  if (!has_succeeded() || rules_.restart == ServiceRules::Restart::kAlways) return false;
  if (!rules_.runs_once) {
    if (rules_.must_get_healthy && !has_been_healthy_) return false;
    if (programs_.faults.has_begun()) {
      if (!judge_end_after_fault(age)) return false;
    } else if (program_.launch().probe || !rules_.ports.empty() ||
               program_.recorder().accepted_at()) {
      programs_.findings.remark(
          printable(programs_.setup.host_name(program_.number())) +
          " has a health check, ports or clients, but exits with 0 and is finished");
    }
  }
  state_ = State::kFinished;
  programs_.say(program_.number(), "exits with the code 0, and is finished");
  on_end(age);
  return true;
}

std::string ServiceLife::exit_advice() const {
  if (!has_succeeded() || has_been_healthy_ || !rules_.must_get_healthy) return {};
  return ". It has never been healthy. A server must stay in the foreground, and a job needs "
         "`healthcheck: {disable: true}`";
}

void ServiceLife::on_end(Duration age) {
  if (!rests()) longest_life_ = std::max(longest_life_, age);
  hook_.reset();
  kill_commands();
}

void ServiceLife::begin_command(const TemplateCommand& command, Duration limit, OnEnd on_end) {
  programs_.say(program_.number(), "starts " + command.name);
  commands_.emplace_back(
      std::piecewise_construct, std::tuple(std::move(on_end)),
      std::forward_as_tuple(programs_, program_, command.start,
                            Errand::Rules{command.name, limit, /*is_repeated=*/false}));
}

void ServiceLife::kill_commands() {
  for (const auto& [on_end, command] : std::exchange(commands_, {})) on_end(command);
}

Time ServiceLife::step(Time now) {
  Time next = hook_ ? hook_->step(now) : kNever;
  if (hook_ && hook_->has_succeeded()) {
    begin_hook(hook_position_ + 1);
    next = now;
  }
  for (auto& [on_end, command] : commands_) {
    next = std::min(next, command.step(now));
    if (!command.is_over()) continue;
    on_end(command);
    next = now;  // what it has left behind is gone
  }
  commands_.remove_if([](const auto& one) { return one.second.is_over(); });
  return next;
}

}  // namespace tally::sim
