// This file decides when each fault in the plan begins, and which hosts it acts on. The plan can
// name hosts by their roles, such as "the leader".
#include <fmt/format.h>

#include <algorithm>
#include <utility>

#include "sim/plan/plan.h"
#include "sim/plan/risks.h"
#include "sim/plan/step_faults.h"
#include "sim/world/fault_runner.h"
#include "sim/world/stages.h"

namespace tally::sim {

void FaultRunner::schedule(bool in_first_start) {
  steps_.begin_period();
  schedule_some(env_.queue.now(),
                [&](const Fault& one) { return one.trigger().first_start() == in_first_start; });
}

void FaultRunner::schedule_stage(VirtualTime origin, uint64_t stage) {
  if (stage == 0) steps_.begin_period();
  schedule_some(origin, [&](const Fault& one) {
    return std::cmp_equal(earliest_ms(one) / stage_ms(env_.params), stage) &&
           !one.trigger().first_start();
  });
}

void FaultRunner::schedule_some(VirtualTime origin,
                                const std::function<bool(const Fault&)>& chosen) {
  step_origin_ = origin;
  for (size_t position = 0; position < env_.plan.size(); ++position) {
    if (chosen(env_.plan[position])) schedule_fault(position, origin);
  }
}

void FaultRunner::schedule_fault(size_t position, VirtualTime origin) {
  const Trigger& trigger = env_.plan[position].trigger();
  FaultState& state = fault_states_[position];
  state.origin = origin;
  if (trigger.has_at_ms()) {
    const VirtualTime at = std::max(env_.queue.now(), origin + ms(trigger.at_ms()));
    return env_.queue.push(at, EventKind::kFault, 0, position);
  }
  state.armed = true;
  state.armed_as = ++armed_count_;
  const Condition& when = trigger.when();
  if (when.has_note()) state.note = parse_note_kind(when.note().name());
  state.notes_left = static_cast<uint64_t>(
      std::max<int64_t>(1, when.has_note() ? when.note().count() : when.step().count()));
  // Random resets take turns from the beginning (see on_step()).
  if (env_.plan[position].one_connection() && when.has_step()) return begin_to_wait(position);
  early_.emplace(origin + ms(trigger.from_ms()), position);
}

void FaultRunner::begin_to_wait(size_t position) {
  const FaultState& state = fault_states_[position];
  if (!state.armed) return;
  if (state.note) {
    note_waiters_[static_cast<size_t>(*state.note)].insert(position);
  } else if (env_.plan[position].trigger().when().has_step()) {
    // Dealt crashes ask last, because they take only the steps that no other crash has taken.
    const auto turn_of = [&](size_t one) {
      return std::pair(dealt_turn_of(env_.plan[one]).has_value(), fault_states_[one].armed_as);
    };
    step_waiters_.insert(std::ranges::upper_bound(step_waiters_, turn_of(position), {}, turn_of),
                         position);
  } else {
    state_waiters_.insert(position);
  }
}

// Called when a node reports an event, such as becoming leader. Counts it for faults like "crash
// after the third election".
void FaultRunner::count_note(const Host& host, NoteKind kind, NodeId peer) {
  const std::set<size_t>& waiters = note_waiters_[static_cast<size_t>(kind)];
  for (auto next = waiters.begin(); next != waiters.end();) {
    const size_t position = *next++;
    FaultState& state = fault_states_[position];
    const Trigger& trigger = env_.plan[position].trigger();
    const NoteSeen& note = trigger.when().note();
    if (note.has_node() && host.id().value() != static_cast<uint64_t>(note.node())) continue;
    if (trigger.has_deadline_ms() && env_.queue.now() > state.origin + ms(trigger.deadline_ms())) {
      continue;
    }
    state.subject = host.number();
    state.noted_peers = {peer};
    if (--state.notes_left == 0) {
      // The event that the fault was waiting for, such as the third election, has now happened. So
      // stop waiting, and queue the fault to begin.
      disarm(position);
      due_faults_.push_back(position);
    }
  }
}

// Some faults wait for a condition, such as "node 2 leads". Any event can make it true. So this
// function checks the waiting faults after each event.
void FaultRunner::check_conditions() {
  if (stopped_) return;
  for (auto next = state_waiters_.begin(); next != state_waiters_.end();) {
    const size_t position = *next++;
    const FaultState& state = fault_states_[position];
    const Trigger& trigger = env_.plan[position].trigger();
    if (trigger.has_deadline_ms() && env_.queue.now() > state.origin + ms(trigger.deadline_ms())) {
      cancel_fault(position, "by its deadline");
    } else if (is_condition_met(position)) {
      // The fault's start condition is now met. Stop checking it, and add the fault to the list of
      // faults to start.
      disarm(position);
      due_faults_.push_back(position);
    }
  }
}

// Schedules the faults whose trigger conditions have just become true, in the order in which the
// run's plan lists them.
void FaultRunner::schedule_due_faults() {
  std::sort(due_faults_.begin(), due_faults_.end());
  for (const size_t position : std::exchange(due_faults_, {})) {
    if (stopped_) continue;
    env_.queue.push(env_.queue.now() + ms(env_.plan[position].trigger().after_ms()),
                    EventKind::kFault, 0, position);
  }
}

// Stops waiting for the condition that triggers this fault. Called when the condition has become
// true, or when the fault is cancelled.
void FaultRunner::disarm(size_t position) {
  FaultState& state = fault_states_[position];
  state.armed = false;
  if (state.note) note_waiters_[static_cast<size_t>(*state.note)].erase(position);
  state_waiters_.erase(position);
  std::erase(step_waiters_, position);
}

// Cancels a fault whose condition has not become true in time. `reason` names the time limit for
// the trace, such as "by its deadline".
void FaultRunner::cancel_fault(size_t position, const std::string& reason) {
  disarm(position);
  ++no_effect_count_;
  const Fault& fault = env_.plan[position];
  if (!first_untriggered_) first_untriggered_ = position;
  if (!env_.narrator.is_enabled() || fault.trigger().when().step().has_pick() ||
      waits_for_risk(fault))
    return;
  const auto words = [&](const NodeNames& names) {
    return fmt::format("{} (never triggered): it would have begun {}, but that did not happen {}",
                       fault_action_text(fault, names), trigger_text(fault.trigger()), reason);
  };
  env_.narrator.write_line({.at = env_.queue.now(),
                            .who = {Who::kFault},
                            .words = words({}),
                            .fault_id = fault.id(),
                            .named_words = words(env_.cluster.node_names())});
}

// Some faults begin only when a condition holds, such as "a leader exists". This function returns
// true if it holds now. It also remembers which host, if any, made it true.
// REQUIRES: the fault waits for a lasting state, not for a one-time event in the trace.
// count_note() handles events.
bool FaultRunner::is_condition_met(size_t position) {
  const Condition& condition = env_.plan[position].trigger().when();
  FaultState& state = fault_states_[position];
  if (!condition.has_leader_elected() && !condition.has_node_leads()) {
    return env_.cluster.is_met(condition, state.subject);
  }
  const Host* leader = env_.cluster.leader();
  if (leader == nullptr ||
      (condition.has_node_leads() &&
       leader->id().value() != static_cast<uint64_t>(condition.node_leads()))) {
    return false;
  }
  state.subject = leader->number();
  return true;
}

// Adds to `found` the hosts that `target` describes, either by id or by a role such as "the
// leader". Returns false if no host has this role at the moment.
bool FaultRunner::resolve(const Target& target, const FaultState& state,
                          std::vector<uint32_t>& found) const {
  if (target.has_node()) {
    found.push_back(static_cast<uint32_t>(target.node() - 1));
    return true;
  }
  const Host* leader_host = env_.cluster.leader();
  std::vector<uint32_t> followers;
  for (const auto& host : env_.hosts) {
    if (host->has_node() && host != leader_host) followers.push_back(host->number());
  }
  switch (target.role()) {
    case LEADER:
    case LEADER_MAJORITY:
    case LEADER_MINORITY: {
      Cluster::Side side = env_.cluster.leaders_side();
      const size_t count = target.role() == LEADER ? 1
                           : target.role() == LEADER_MAJORITY
                               ? std::max<size_t>(1, side.quorum)
                               : std::max<size_t>(2, side.quorum) - 1;
      side.voters.resize(std::min(count, side.voters.size()));
      found.insert(found.end(), side.voters.begin(), side.voters.end());
      return !side.voters.empty();
    }
    case FOLLOWER:
    case RANDOM_FOLLOWER:
      if (followers.empty()) return false;
      found.push_back(followers[static_cast<uint64_t>(target.pick()) % followers.size()]);
      return true;
    case SUBJECT:
      if (state.subject) found.push_back(*state.subject);
      return state.subject.has_value();
    case NOTED_PEER:
      for (const NodeId peer : state.noted_peers) {
        if (peer == kNoNode || peer.value() > env_.hosts.size()) return false;
        found.push_back(static_cast<uint32_t>(peer.value() - 1));
      }
      return !state.noted_peers.empty();
  }
  return false;
}

// Finds the hosts that the fault acts on. The fault may name a host by its role, such as "the
// leader". Returns false if no host has that role at the moment. The fault then has no effect.
bool FaultRunner::resolve_targets(size_t position) {
  const Fault& fault = env_.plan[position];
  FaultState& state = fault_states_[position];
  for (const Target& target : fault.target()) {
    if (!resolve(target, state, state.targets)) return false;
  }
  for (const Target& target : fault.peer()) {
    if (!resolve(target, state, state.peers)) return false;
  }
  if (fault.kind() == CRASH_ALL || fault.kind() == IDLE) {
    for (uint32_t number = 0; number < env_.hosts.size(); ++number) {
      state.targets.push_back(number);
    }
  }
  return true;
}

}  // namespace tally::sim
