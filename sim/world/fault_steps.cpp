// The part of FaultRunner that lets faults begin at the steps of nodes.
#include <fmt/format.h>

#include <algorithm>
#include <utility>

#include "sim/plan/risks.h"
#include "sim/world/fault_runner.h"

namespace tally::sim {

bool FaultRunner::on_step(const Host& host, const NodeStep& step) {
  if (stopped_) return false;
  open_windows();
  const StepCounts::Passage passage =
      steps_.pass(host.number(), step, (env_.queue.now() - step_origin_) / ms(1),
                  env_.queue.now() < start_ends_at_);
  std::vector<size_t> met;
  bool has_asked_reset = false;
  for (const size_t position : step_waiters_) {
    // Random resets take turns, so that their number does not change the chance of each step.
    const Fault& fault = env_.plan[position];
    if (fault.one_connection() && fault.trigger().when().step().has_pick() &&
        std::exchange(has_asked_reset, true))
      continue;
    if (!waits_for(position, host, step, passage) || --fault_states_[position].notes_left > 0)
      continue;
    steps_.on_picked(fault, passage);
    met.push_back(position);
  }
  bool must_wait = false;
  for (const size_t position : met) {
    const Fault& fault = env_.plan[position];
    FaultState& state = fault_states_[position];
    disarm(position);
    state.subject = host.number();
    state.noted_peers.assign(step.peers.begin(), step.peers.end());
    state.socket = step.socket;
    state.passage = passage;
    const bool is_at_once = fault.trigger().after_ms() == 0;
    must_wait |= is_at_once;
    // These only change the disk's mind, which is safe while the node's code runs.
    const bool is_for_call =
        fault.kind() == CRASH_POINT || fault.kind() == SYNC_FAILS || fault.kind() == DISK_FULL;
    if (is_at_once && is_for_call && !host.can_wait_at_step() && step.type != StepType::kReport) {
      begin(position);
    } else {
      due_faults_.push_back(position);
    }
  }
  return must_wait;
}

bool FaultRunner::waits_for(size_t position, const Host& host, const NodeStep& step,
                            const StepCounts::Passage& passage) const {
  const Fault& fault = env_.plan[position];
  const Trigger& trigger = fault.trigger();
  const Duration age = env_.queue.now() - fault_states_[position].origin;
  if (age < ms(trigger.from_ms()) || (trigger.has_deadline_ms() && age > ms(trigger.deadline_ms())))
    return false;
  const StepSeen& wanted = trigger.when().step();
  if (wanted.has_node() && wanted.node() != host.number() + 1) return false;
  if (wanted.has_after() && wanted.after() != steps_.name(passage.after)) return false;
  if (wanted.has_name()) return wanted.name() == step.name;
  return !step.is_spared && steps_.picks(fault, passage) &&
         (!step.peers.empty() ||
          std::ranges::count(fault.target(), NOTED_PEER, &Target::role) == 0);
}

// Those that step_text() names.
std::vector<std::pair<Who, std::string>> FaultRunner::steps_of(size_t position) const {
  const FaultState& state = fault_states_[position];
  if (!state.passage || !state.subject) return {};
  const Who who = Who::node(*state.subject + 1);
  std::vector steps = {std::pair(who, steps_.name(state.passage->step))};
  const StepType type = state.passage->type;
  if (env_.plan[position].trigger().after_ms() == 0 && type != StepType::kReport &&
      type != StepType::kSocket)
    steps.emplace_back(who, steps_.name(state.passage->after));
  return steps;
}

std::string FaultRunner::step_text(size_t position, const NodeNames& names) const {
  const FaultState& state = fault_states_[position];
  if (!state.passage || !state.subject) return {};
  const std::string& name = steps_.name(state.passage->step);
  const std::string node = node_name(*state.subject, names);
  const int64_t after_ms = env_.plan[position].trigger().after_ms();
  const std::string delay = after_ms > 0 ? fmt::format("{} ms", after_ms) : "right";
  if (const Risk* risk = find_risk(name))
    return fmt::format(", {} after {} on {}", delay, risk->text, node);
  if (after_ms > 0 || state.passage->type == StepType::kReport)
    return fmt::format(", {} after {}'s step '{}'", delay, node, name);
  if (state.passage->type == StepType::kSocket)
    return fmt::format(", before {}'s step '{}'", node, name);
  const std::string& last = steps_.name(state.passage->after);
  if (last.empty()) return fmt::format(", at {}'s first step '{}'", node, name);
  return env_.hosts[*state.subject]->can_wait_at_step()
             ? fmt::format(", between {}'s steps '{}' and '{}'", node, last, name)
             : fmt::format(", in {}'s step '{}', after '{}'", node, name, last);
}

Trigger FaultRunner::named_trigger(size_t position) const {
  Trigger trigger = env_.plan[position].trigger();
  const FaultState& state = fault_states_[position];
  if (!state.passage || !state.subject || !trigger.when().step().has_pick()) return trigger;
  trigger.set_from_ms(state.passage->at_ms);
  if (!trigger.first_start()) trigger.clear_deadline_ms();
  StepSeen& step = *trigger.mutable_when()->mutable_step();
  step.Clear();
  step.set_name(steps_.name(state.passage->step));
  step.set_after(steps_.name(state.passage->after));
  step.set_node(*state.subject + 1);
  if (state.passage->count_in_ms > 1) step.set_count(state.passage->count_in_ms);
  return trigger;
}

}  // namespace tally::sim
