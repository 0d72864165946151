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
    Ongoing& ongoing = ongoing_[position];
    ongoing.armed = true;
    if (trigger.when().has_note()) {
      const NoteSeen& note = trigger.when().note();
      ongoing.note = note_named(note.name());
      ongoing.notes_left = static_cast<uint64_t>(std::max<int64_t>(1, note.count()));
      ++awaited_[static_cast<size_t>(*ongoing.note)];
    } else {
      ++watched_count_;
    }
  }
}

// Called when a node reports an event, such as becoming leader. Counts it for faults like "crash
// after the third election".
void FaultRunner::count_note(const Host& host, NoteKind kind) {
  for (size_t position = 0; position < ongoing_.size(); ++position) {
    Ongoing& ongoing = ongoing_[position];
    if (!ongoing.armed || ongoing.note != kind) continue;
    const Trigger& trigger = env_.plan[position].trigger();
    const NoteSeen& note = trigger.when().note();
    if (note.has_node() && host.id().value() != static_cast<uint64_t>(note.node())) continue;
    if (env_.queue.now() < VirtualTime(ms(trigger.from_ms()))) continue;
    if (trigger.has_deadline_ms() && env_.queue.now() > VirtualTime(ms(trigger.deadline_ms()))) {
      continue;
    }
    ongoing.subject = host.number();
    if (--ongoing.notes_left == 0) {
      // The event that the fault was waiting for, such as the third election, has now happened. So
      // stop waiting, and queue the fault to begin.
      disarm(position);
      due_.push_back(position);
    }
  }
}

// Some faults wait for a condition, such as "node 2 leads". Any event can make it true. So this
// function checks the waiting faults after each event.
void FaultRunner::check_conditions() {
  if (stopped_) return;
  for (size_t position = 0; position < ongoing_.size(); ++position) {
    if (!ongoing_[position].armed || ongoing_[position].note) continue;
    const Trigger& trigger = env_.plan[position].trigger();
    if (env_.queue.now() < VirtualTime(ms(trigger.from_ms()))) continue;
    if (trigger.has_deadline_ms() && env_.queue.now() > VirtualTime(ms(trigger.deadline_ms()))) {
      give_up(position, "not by its deadline");
    } else if (holds(position)) {
      // The fault's start condition is now met. Stop checking it, and add the fault to the list of
      // faults to start.
      disarm(position);
      due_.push_back(position);
    }
  }
}

// Schedules the faults whose trigger conditions have just become true, in the order in which the
// run's plan lists them.
void FaultRunner::schedule_due() {
  std::sort(due_.begin(), due_.end());
  for (const size_t position : std::exchange(due_, {})) {
    if (stopped_) continue;
    env_.queue.push(env_.queue.now() + ms(env_.plan[position].trigger().after_ms()),
                    EventKind::kFault, 0, position);
  }
}

// Stops waiting for the condition that triggers this fault. Called when the condition has become
// true, or when the fault is cancelled.
void FaultRunner::disarm(size_t position) {
  Ongoing& ongoing = ongoing_[position];
  ongoing.armed = false;
  if (ongoing.note) {
    --awaited_[static_cast<size_t>(*ongoing.note)];
  } else {
    --watched_count_;
  }
}

// Cancels a fault whose condition has not become true in time. `reason` is a text for the trace.
void FaultRunner::give_up(size_t position, const std::string& reason) {
  disarm(position);
  ++idle_count_;
  if (!env_.narrator.on()) return;
  const Fault& fault = env_.plan[position];
  env_.narrator.line(env_.queue.now(), "fault",
                     fmt::format("{} never comes: {}, {}", fault_text(fault),
                                 trigger_text(fault.trigger()), reason));
}

// Some faults begin only when a condition holds, such as "a leader exists". This function returns
// true if it holds now. It also remembers which host, if any, made it true.
// REQUIRES: the fault waits for a lasting state, not for a one-time event in the trace.
// count_note() handles events.
bool FaultRunner::holds(size_t position) {
  const Condition& condition = env_.plan[position].trigger().when();
  Ongoing& ongoing = ongoing_[position];
  const Host* leads = leader_of(env_.hosts);
  const auto of_leader = [&](bool true_of_it) {
    if (true_of_it) ongoing.subject = leads->number();
    return true_of_it;
  };
  switch (condition.which_case()) {
    case Condition::kLeaderElected: return of_leader(leads != nullptr);
    case Condition::kNodeLeads:
      return of_leader(leads != nullptr &&
                       leads->id().value() == static_cast<uint64_t>(condition.node_leads()));
    case Condition::kUncommittedTail: {
      if (leads == nullptr) return false;
      const NodeStatus status = leads->status();
      return of_leader(status.last_index - status.commit_index >=
                       static_cast<uint64_t>(condition.uncommitted_tail()));
    }
    case Condition::kCommitted:
      return env_.oracles.committed_index().value() >= static_cast<uint64_t>(condition.committed());
    case Condition::kAppended: {
      const Appended& appended = condition.appended();
      const LogIndex index(static_cast<uint64_t>(appended.index()));
      for (const auto& host : env_.hosts) {
        const bool meant =
            !appended.has_node() || host->id().value() == static_cast<uint64_t>(appended.node());
        if (!meant || !holds_uncommitted(*host, index)) continue;
        ongoing.subject = host->number();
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
bool FaultRunner::holds_uncommitted(const Host& host, LogIndex index) const {
  return host.has_node() && host.status().last_index >= index &&
         env_.oracles.committed_index() < index;
}

// Chooses `count` hosts for one side of a network partition, and adds them to `found`. One of them
// is `first`. The others are the voters with the lowest numbers.
void FaultRunner::add_side_of(const Host& first, size_t count, std::vector<uint32_t>& found) const {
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
bool FaultRunner::resolve(const Target& target, const Ongoing& ongoing,
                          std::vector<uint32_t>& found) const {
  if (target.has_node()) {
    found.push_back(static_cast<uint32_t>(target.node() - 1));
    return true;
  }
  const Host* leads = leader_of(env_.hosts);
  // A fault may target the leader while there is none. It then targets the running node with the
  // highest term instead.
  const Host* acts_as_leader = leads == nullptr ? most_advanced_of(env_.hosts) : leads;
  std::vector<uint32_t> followers;
  for (const auto& host : env_.hosts) {
    if (host->has_node() && host.get() != leads) followers.push_back(host->number());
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
      add_side_of(*acts_as_leader, count, found);
      return true;
    }
    case FOLLOWER:
    case RANDOM_FOLLOWER:
      if (followers.empty()) return false;
      found.push_back(followers[static_cast<uint64_t>(target.pick()) % followers.size()]);
      return true;
    case SUBJECT:
      if (ongoing.subject) found.push_back(*ongoing.subject);
      return ongoing.subject.has_value();
  }
  return false;
}

// Finds the hosts that the fault acts on. The fault may name a host by its role, such as "the
// leader". Returns false if no host has that role at the moment. The fault then has no effect.
bool FaultRunner::resolve_targets(size_t position) {
  const Fault& fault = env_.plan[position];
  Ongoing& ongoing = ongoing_[position];
  for (const Target& target : fault.target()) {
    if (!resolve(target, ongoing, ongoing.targets)) return false;
  }
  for (const Target& target : fault.peer()) {
    if (!resolve(target, ongoing, ongoing.peers)) return false;
  }
  if (fault.kind() == CRASH_ALL) {
    for (uint32_t number = 0; number < env_.hosts.size(); ++number) {
      ongoing.targets.push_back(number);
    }
  }
  return true;
}

}  // namespace tally::sim
