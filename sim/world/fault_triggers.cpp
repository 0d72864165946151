// This file decides when each fault in the plan begins, and which hosts it acts on. The plan can
// name hosts by their roles, such as "the leader".
#include <fmt/format.h>

#include <algorithm>
#include <utility>

#include "sim/plan/plan.h"
#include "sim/world/fault_runner.h"

namespace tally::sim {

void FaultRunner::schedule() {
  for (size_t position = 0; position < env_.plan.size(); ++position) {
    const Trigger& trigger = env_.plan[position].trigger();
    if (trigger.has_at_ms()) {
      env_.queue.push(VirtualTime(ms(trigger.at_ms())), EventKind::kFault, 0, position);
      continue;
    }
    FaultState& state = fault_states_[position];
    state.armed = true;
    if (trigger.when().has_note()) {
      const NoteSeen& note = trigger.when().note();
      state.note = parse_note_kind(note.name());
      state.notes_left = static_cast<uint64_t>(std::max<int64_t>(1, note.count()));
      ++note_waiter_counts_[static_cast<size_t>(*state.note)];
    } else {
      ++condition_waiter_count_;
    }
  }
}

// Called when a node reports an event, such as becoming leader. Counts it for faults like "crash
// after the third election".
void FaultRunner::count_note(const Host& host, NoteKind kind) {
  for (size_t position = 0; position < fault_states_.size(); ++position) {
    FaultState& state = fault_states_[position];
    if (!state.armed || state.note != kind) continue;
    const Trigger& trigger = env_.plan[position].trigger();
    const NoteSeen& note = trigger.when().note();
    if (note.has_node() && host.id().value() != static_cast<uint64_t>(note.node())) continue;
    if (env_.queue.now() < VirtualTime(ms(trigger.from_ms()))) continue;
    if (trigger.has_deadline_ms() && env_.queue.now() > VirtualTime(ms(trigger.deadline_ms()))) {
      continue;
    }
    state.subject = host.number();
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
  for (size_t position = 0; position < fault_states_.size(); ++position) {
    if (!fault_states_[position].armed || fault_states_[position].note) continue;
    const Trigger& trigger = env_.plan[position].trigger();
    if (env_.queue.now() < VirtualTime(ms(trigger.from_ms()))) continue;
    if (trigger.has_deadline_ms() && env_.queue.now() > VirtualTime(ms(trigger.deadline_ms()))) {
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
  if (state.note) {
    --note_waiter_counts_[static_cast<size_t>(*state.note)];
  } else {
    --condition_waiter_count_;
  }
}

// Cancels a fault whose condition has not become true in time. `reason` names the time limit for
// the trace, such as "by its deadline".
void FaultRunner::cancel_fault(size_t position, const std::string& reason) {
  disarm(position);
  ++no_effect_count_;
  const Fault& fault = env_.plan[position];
  if (first_untriggered_ == nullptr) first_untriggered_ = &fault;
  if (!env_.narrator.is_enabled()) return;
  env_.narrator.write_line(
      env_.queue.now(), "fault",
      fmt::format("{} (never triggered): it would have begun {}, but that did not happen {}",
                  fault_text(fault), trigger_text(fault.trigger()), reason));
}

// Some faults begin only when a condition holds, such as "a leader exists". This function returns
// true if it holds now. It also remembers which host, if any, made it true.
// REQUIRES: the fault waits for a lasting state, not for a one-time event in the trace.
// count_note() handles events.
bool FaultRunner::is_condition_met(size_t position) {
  const Condition& condition = env_.plan[position].trigger().when();
  FaultState& state = fault_states_[position];
  const Host* leader_host = leader_of(env_.hosts);
  const auto with_leader_as_subject = [&](bool is_met) {
    if (is_met) state.subject = leader_host->number();
    return is_met;
  };
  switch (condition.which_case()) {
    case Condition::kLeaderElected: return with_leader_as_subject(leader_host != nullptr);
    case Condition::kNodeLeads:
      return with_leader_as_subject(leader_host != nullptr &&
                                    leader_host->id().value() ==
                                        static_cast<uint64_t>(condition.node_leads()));
    case Condition::kUncommittedTail: {
      if (leader_host == nullptr) return false;
      const NodeStatus status = leader_host->status();
      return with_leader_as_subject(status.last_index - status.commit_index >=
                                    static_cast<uint64_t>(condition.uncommitted_tail()));
    }
    case Condition::kCommitted:
      return env_.oracles.committed_index().value() >= static_cast<uint64_t>(condition.committed());
    case Condition::kAppended: {
      const Appended& appended = condition.appended();
      const LogIndex index(static_cast<uint64_t>(appended.index()));
      for (const auto& host : env_.hosts) {
        const bool node_matches =
            !appended.has_node() || host->id().value() == static_cast<uint64_t>(appended.node());
        if (!node_matches || !has_uncommitted_entry(*host, index)) continue;
        state.subject = host->number();
        return true;
      }
      return false;
    }
    // count_note() handles trace events.
    case Condition::kNote:
    case Condition::WHICH_NOT_SET: return false;
  }
  return false;
}

// Returns true if the host has the entry `index` in its log, but no node has committed this entry
// yet.
bool FaultRunner::has_uncommitted_entry(const Host& host, LogIndex index) const {
  return host.has_node() && host.status().last_index >= index &&
         env_.oracles.committed_index() < index;
}

// Chooses `count` hosts for one side of a network partition, and adds them to `found`. One of them
// is `first`. The others are the voters with the lowest numbers.
void FaultRunner::add_partition_side(const Host& first, size_t count,
                                     std::vector<uint32_t>& found) const {
  found.push_back(first.number());
  for (uint32_t number = 0; number < env_.hosts.size() && count > 1; ++number) {
    if (number == first.number()) continue;
    if (!first.members().is_voter(env_.hosts[number]->id())) continue;
    found.push_back(number);
    --count;
  }
}

// Adds to `found` the hosts that `target` describes, either by id or by a role such as "the
// leader". Returns false if no host has this role at the moment.
bool FaultRunner::resolve(const Target& target, const FaultState& state,
                          std::vector<uint32_t>& found) const {
  if (target.has_node()) {
    found.push_back(static_cast<uint32_t>(target.node() - 1));
    return true;
  }
  const Host* leader_host = leader_of(env_.hosts);
  // A fault may target the leader while there is none. It then targets the running node with the
  // highest term instead.
  const Host* acts_as_leader =
      leader_host == nullptr ? host_with_highest_term(env_.hosts) : leader_host;
  std::vector<uint32_t> followers;
  for (const auto& host : env_.hosts) {
    if (host->has_node() && host.get() != leader_host) followers.push_back(host->number());
  }
  switch (target.role()) {
    case LEADER:
    case LEADER_MAJORITY:
    case LEADER_MINORITY: {
      if (acts_as_leader == nullptr) return false;
      const size_t quorum = acts_as_leader->members().majority_count();
      const size_t count = target.role() == LEADER            ? 1
                           : target.role() == LEADER_MAJORITY ? quorum
                                                              : std::max<size_t>(2, quorum) - 1;
      add_partition_side(*acts_as_leader, count, found);
      return true;
    }
    case FOLLOWER:
    case RANDOM_FOLLOWER:
      if (followers.empty()) return false;
      found.push_back(followers[static_cast<uint64_t>(target.pick()) % followers.size()]);
      return true;
    case SUBJECT:
      if (state.subject) found.push_back(*state.subject);
      return state.subject.has_value();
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
  if (fault.kind() == CRASH_ALL) {
    for (uint32_t number = 0; number < env_.hosts.size(); ++number) {
      state.targets.push_back(number);
    }
  }
  return true;
}

}  // namespace tally::sim
