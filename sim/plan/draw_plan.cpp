#include "sim/plan/draw_plan.h"

#include <algorithm>
#include <iterator>
#include <span>

#include "sim/plan/companions.h"
#include "sim/plan/declared.h"
#include "sim/plan/fault_kinds.h"
#include "sim/plan/plan.h"
#include "sim/plan/progress.h"

namespace tally::sim {
namespace {

// A loaded Linux keeps a thread waiting for a few time slices, which add up to about 10 ms.
void draw_late_host(const FaultDrawer& drawer, uint64_t fault_id, const Params& params,
                    Fault& fault) {
  for (int64_t node = 1; node <= params.nodes(); ++node) fault.add_target()->set_node(node);
  fault.set_place(drawer.between(fault_id, FaultAspect::kPlace, 0, 999'999));
  const int64_t level = 2 * drawer.between(fault_id, FaultAspect::kAmount, 0, 2);
  fault.set_by_us(fault.kind() == BUSY ? 10'240 : 640 << level);
  if (fault.kind() == BUSY) fault.set_count(8 << level);
}

// Chooses random values for the fields that a fault of this kind needs, such as its targets.
void draw_fault_fields(const FaultDrawer& drawer, uint64_t fault_id, const Params& params,
                       const PlanStyle& style, Fault& fault) {
  const bool alone = params.nodes() == 1;
  const bool knows_leader = style.has_note(NoteKind::became_leader);
  const auto add_one_target = [&] { drawer.add_one_target(fault_id, knows_leader, fault); };
  switch (fault.kind()) {
    case PARTITION:
    case FLAP:
    case ONE_WAY:
      if (alone) {
        fault.add_target()->set_node(1);
      } else {
        drawer.add_side(fault_id, *fault.mutable_target());
      }
      if (fault.kind() == PARTITION) {
        fault.set_clients(drawer.between(fault_id, FaultAspect::kClients, 1, 4) == 1);
      }
      if (fault.kind() == FLAP) {
        const int64_t period_max = std::max<int64_t>(2, params.raft().election_timeout_ms());
        fault.set_period_ms(drawer.between(fault_id, FaultAspect::kAmount, 1, period_max));
      }
      break;
    case ISOLATE_LEADER:
      knows_leader ? fault.add_target()->set_role(LEADER) : add_one_target();
      fault.set_clients(drawer.between(fault_id, FaultAspect::kClients, 1, 4) == 1);
      break;
    case BRIDGE: {
      const int64_t bridge = drawer.between(fault_id, FaultAspect::kTarget, 1, params.nodes());
      fault.add_target()->set_node(bridge);
      if (params.nodes() > 2) drawer.add_side(fault_id, *fault.mutable_peer(), bridge);
      break;
    }
    case RING:
    case IDLE:
    case CRASH_ALL: break;
    case CRASH_POINT:
      add_one_target();
      fault.set_point(static_cast<CrashPoint>(
          drawer.between(fault_id, FaultAspect::kPoint, CrashPoint_MIN, CrashPoint_MAX)));
      break;
    case CLOCK_JUMP:
      add_one_target();
      fault.set_by_ms(drawer.between(fault_id, FaultAspect::kAmount, 1,
                                     4 * params.raft().election_timeout_ms()));
      break;
    case STALL_THREADS:
      add_one_target();
      fault.set_place(drawer.between(fault_id, FaultAspect::kPlace, 0, 999'999));
      break;
    case DELAY_THREADS: {
      for (int64_t node = 1; node <= params.nodes(); ++node) fault.add_target()->set_node(node);
      fault.set_place(drawer.between(fault_id, FaultAspect::kPlace, 0, 999'999));
      // The next request should arrive meanwhile, and no election begin.
      const int64_t percent = drawer.between(fault_id, FaultAspect::kAmount, 30, 80);
      const int64_t election_ms = params.raft().election_timeout_ms();
      fault.set_by_ms(1 + std::clamp(params.workload().think_us_max() * percent / 100'000,
                                     election_ms / 50, election_ms / 4));
      break;
    }
    case BUSY:
    case SLOW_LOOPBACK: draw_late_host(drawer, fault_id, params, fault); break;
    case SLOW_DISK:
      add_one_target();
      fault.set_factor(int64_t{1} << drawer.between(fault_id, FaultAspect::kAmount, 1, 8));
      // A slowed call outlasts its fault, but must end before the nodes have to have recovered. In
      // a shared queue, several such calls add up.
      while (fault.factor() * params.disk().sync_us_max() >
             (params.disk().bytes_per_ms() > 0 ? 4'000 : 26'000) * pace_ms(params)) {
        fault.set_factor(fault.factor() / 2);
      }
      break;
    case SLOW_LINK:
      add_one_target();
      fault.set_by_ms(drawer.between(fault_id, FaultAspect::kAmount, 1,
                                     2 * params.raft().election_timeout_ms()));
      break;
    case RESET_LINKS:
    case WIPE:
    case ACTION:
    case CRASH:
    case KILL:
    case PAUSE:
    case DISK_STALL:
    case SYNC_FAILS:
    case LOST_WRITE:
    case OLD_COPY:
    case STOP:
    case RELOAD:
    case NO_DESCRIPTORS:
    case RESET_CLIENTS:
    case FOREIGN_NODE:
    case SECOND_BOOTSTRAP:
    case UNSAFE_RECOVER:
    case BACKUP:
    case TAKE_SNAPSHOT: add_one_target(); break;
    case TRANSFER:
      // In two cases out of three, request a single leadership transfer. Otherwise, keep passing
      // the leadership around among a random set of nodes.
      if (drawer.between(fault_id, FaultAspect::kAmount, 1, 3) > 1) {
        add_one_target();
      } else {
        drawer.add_side(fault_id, *fault.mutable_target());
        fault.set_period_ms(drawer.period_ms(fault_id));
      }
      break;
    case CHANGE_MEMBERS:
      drawer.add_side(fault_id, *fault.mutable_target());
      fault.set_period_ms(drawer.period_ms(fault_id));
      break;
    case UPGRADE:
    case ROLLING_RESTART:
      for (int64_t node = 1; node <= params.nodes(); ++node) fault.add_target()->set_node(node);
      fault.set_period_ms(drawer.period_ms(fault_id));
      break;
    case MOVE_ADDRESS:
    case ASK:
    case NEW_DISK:
      add_one_target();
      fault.set_period_ms(drawer.period_ms(fault_id));
      break;
    case FALSE_ALARM:
      // In a false alarm, some nodes are wrongly told that another node is dead. First pick the
      // "dead" node. Then pick who is told, unless the cluster has only one node.
      add_one_target();
      if (alone) break;
      if (drawer.between(fault_id, FaultAspect::kAmount, 0, 1) == 0) {
        fault.add_peer()->set_node(fault.target(0).node() % params.nodes() + 1);
      } else {
        drawer.add_side(fault_id, *fault.mutable_peer(), fault.target(0).node());
      }
      break;
    case DISK_FULL:
      add_one_target();
      fault.set_room_bytes(
          drawer.between(fault_id, FaultAspect::kAmount, 0, 2 * params.disk().segment_bytes()));
      break;
    case CUT_FILE:
    case BIT_ROT:
    case MISDIRECTED_WRITE:
    case READ_ERROR:
      add_one_target();
      fault.set_place(drawer.between(fault_id, FaultAspect::kPlace, 0, kDamageOffsetMax));
      if (fault.kind() == CUT_FILE) break;
      fault.set_restart(drawer.between(fault_id, FaultAspect::kRestart, 1, 3) > 1);
      break;
    case MESSAGES: break;  // it has no weight
  }
  if (traits_of(fault.kind()).scope == FaultScope::kCut) {
    fault.set_sent_arrive(drawer.between(fault_id, FaultAspect::kSentArrive, 1, 3) == 1);
  }
  if (style.add_details) style.add_details(drawer, fault_id, fault);
}

// The longest time that a message normally takes, in whole milliseconds.
int64_t latency_ms_max(const Params& params) { return params.network().latency_us_max() / 1000; }

// Returns the notes (trace events) at which a fault of this kind does the most harm. Returns an
// empty list if no note is especially suitable.
//
// Faults that take the leadership away from a node do the most harm while the other nodes have
// received only a part of what the leader has:
// - became_leader: the new leader has written its first entry, but nobody else has this entry yet.
// - pipelining: a follower has received the first entry that it lacked, but not yet the newer ones.
// - snapshot_piece_received: a follower has received a part of the leader's snapshot. The next
//   leader may have another snapshot, or send log entries instead.
//
// A node that restarts faster than a message gets the answers to what its last process has sent. A
// full disk is worst when a node begins to write much.
std::span<const NoteKind> most_harmful_notes(const Fault& fault, const Params& params) {
  using enum NoteKind;
  static constexpr NoteKind kIsolateLeader[] = {became_leader, pipelining};
  static constexpr NoteKind kTransfer[] = {snapshot_piece_received};
  static constexpr NoteKind kQuickRestart[] = {request_forwarded, became_candidate, became_leader,
                                               entries_appended, snapshot_piece_received};
  static constexpr NoteKind kDiskFull[] = {leader_found, snapshot_begun, snapshot_piece_received};
  const FaultKind kind = fault.kind();
  const bool is_quick = fault.duration_ms() <= latency_ms_max(params);
  if ((kind == CRASH || kind == KILL) && is_quick) return kQuickRestart;
  if (kind == DISK_FULL && fault.copy_on_write()) return kDiskFull;
  if (kind == ISOLATE_LEADER) return kIsolateLeader;
  if (kind == TRANSFER) return kTransfer;
  return {};
}

void maybe_aim_at_subject(const FaultDrawer& drawer, uint64_t fault_id, Fault& fault) {
  const bool is_repeated_transfer = fault.kind() == TRANSFER && fault.has_period_ms();
  // True if we are free to choose which node this fault hits. For example, ISOLATE_LEADER gives no
  // choice, because it must hit the leader.
  const bool can_retarget = fault.target_size() > 0 && fault.kind() != ISOLATE_LEADER &&
                            fault.kind() != BRIDGE && fault.kind() != CHANGE_MEMBERS &&
                            !is_repeated_transfer;
  // In half of the cases, aim the fault at the node whose event triggers it. For example, if an
  // election triggers a crash, the new leader is the node that crashes.
  if (can_retarget && drawer.between(fault_id, FaultAspect::kSubject, 0, 1) == 1) {
    fault.clear_target();
    fault.add_target()->set_role(SUBJECT);
  }
}

// Changes when the fault begins: not at a fixed time any more, but when a node reports a certain
// note (trace event) for the Nth time. So faults also begin at events that happen rarely, which a
// random time would almost never hit.
//
// If some notes are especially suitable for this kind of fault, the function chooses one of them in
// four cases out of five, and the fault begins when this note is reported next. Otherwise, all
// kinds of notes have the same probability. If the note does not appear before the deadline, the
// fault never begins.
void trigger_on_note(const FaultDrawer& drawer, uint64_t fault_id, const Params& params,
                     const PlanStyle& style, int64_t end_ms, Fault& fault) {
  const int64_t from_ms = fault.trigger().at_ms();
  Trigger& trigger = *fault.mutable_trigger();
  trigger.Clear();
  trigger.set_from_ms(from_ms);
  const int64_t heartbeat_ms = params.raft().heartbeat_ms();
  const int64_t after_ms = std::max<int64_t>(
      0, drawer.between(fault_id, FaultAspect::kAfter, -heartbeat_ms, heartbeat_ms));
  trigger.set_after_ms(after_ms);
  trigger.set_deadline_ms(std::max(from_ms, end_ms - fault.duration_ms() - after_ms));
  NoteSeen& note = *trigger.mutable_when()->mutable_note();
  std::vector<NoteKind> worst;
  std::ranges::copy_if(most_harmful_notes(fault, params), std::back_inserter(worst),
                       [&](NoteKind one) { return style.has_note(one); });
  if (!worst.empty() && drawer.between(fault_id, FaultAspect::kAtHarmfulNote, 1, 5) > 1) {
    const int64_t which = drawer.between(fault_id, FaultAspect::kNote, 0, std::ssize(worst) - 1);
    note.set_name(std::string(kNoteNames[static_cast<size_t>(worst[static_cast<size_t>(which)])]));
    trigger.clear_after_ms();
    fault.clear_target();
    fault.add_target()->set_role(fault.kind() == TRANSFER ? RANDOM_FOLLOWER : SUBJECT);
    return;
  }
  NoteKind kind = style.notes[static_cast<size_t>(
      drawer.between(fault_id, FaultAspect::kNote, 0, std::ssize(style.notes) - 1))];
  const bool members_can_change = params.spares() > 0 && style.has_note(NoteKind::members_changed);
  // With a chance of 1 in 3, trigger this fault at the start or end of a membership change. These
  // moments would otherwise rarely be tested.
  if (members_can_change && drawer.between(fault_id, FaultAspect::kAtMembersChange, 1, 3) == 1) {
    const bool begins = drawer.between(fault_id, FaultAspect::kNote, 0, 1) == 0;
    kind = begins ? NoteKind::members_change_begun : NoteKind::members_changed;
  }
  note.set_name(std::string(kNoteNames[static_cast<size_t>(kind)]));
  constexpr int64_t kCounts[] = {1, 1, 1, 2, 3, 8};
  note.set_count(
      kCounts[drawer.between(fault_id, FaultAspect::kNoteCount, 0, std::ssize(kCounts) - 1)]);
  const int64_t node =
      drawer.between(fault_id, FaultAspect::kNoteNode, -params.nodes(), params.nodes());
  if (node > 0) note.set_node(node);
  maybe_aim_at_subject(drawer, fault_id, fault);
}

// Nodes that show no log report something only after a fault. So this function lets `fault` wait
// for the restart or the election that `cause` provokes, if it provokes one.
void trigger_on_aftermath(const FaultDrawer& drawer, uint64_t fault_id, const Params& params,
                          const PlanStyle& style, const Fault& cause, Fault& fault) {
  const bool deposes = cause.kind() == PAUSE || traits_of(cause.kind()).scope == FaultScope::kCut;
  std::vector<NoteKind> notes;
  if (takes_down(cause)) notes.push_back(NoteKind::recovered);
  if (takes_down(cause) || deposes) notes.push_back(NoteKind::became_leader);
  std::erase_if(notes, [&](NoteKind one) { return !style.has_note(one); });
  const int64_t from_ms = cause.trigger().at_ms();
  const int64_t heartbeat_ms = params.raft().heartbeat_ms();
  const int64_t after_ms = std::max<int64_t>(
      0, drawer.between(fault_id, FaultAspect::kAfter, -heartbeat_ms, heartbeat_ms));
  const int64_t deadline_ms =
      params.duration_ms() - params.faults().calm_end_ms() - fault.duration_ms() - after_ms;
  if (notes.empty() || !cause.trigger().has_at_ms() || from_ms + cause.duration_ms() > deadline_ms)
    return;
  const int64_t which = drawer.between(fault_id, FaultAspect::kNote, 0, std::ssize(notes) - 1);
  Trigger& trigger = *fault.mutable_trigger();
  trigger.Clear();
  trigger.set_from_ms(from_ms);
  trigger.set_after_ms(after_ms);
  trigger.set_deadline_ms(deadline_ms);
  trigger.mutable_when()->mutable_note()->set_name(
      std::string(kNoteNames[static_cast<size_t>(notes[static_cast<size_t>(which)])]));
  maybe_aim_at_subject(drawer, fault_id, fault);
}

// Returns true if `fault` needs a running node, and `earlier` certainly keeps that node down.
bool finds_node_down(const Fault& fault, const Fault& earlier, const Params& params) {
  const FaultKind kind = fault.kind();
  const bool needs_node = kind == CRASH || kind == CRASH_ALL || kind == KILL || kind == PAUSE ||
                          kind == STALL_THREADS || kind == ACTION || traits_of(kind).waits_for_call;
  if (!needs_node || !takes_down(earlier) || traits_of(earlier.kind()).damages_disk ||
      !fault.trigger().has_at_ms() || !earlier.trigger().has_at_ms()) {
    return false;
  }
  const bool is_same_node = params.nodes() == 1 || earlier.kind() == CRASH_ALL ||
                            (fault.target_size() == 1 && fault.target(0).has_node() &&
                             fault.target(0).node() == earlier.target(0).node());
  return is_same_node &&
         fault.trigger().at_ms() < earlier.trigger().at_ms() + earlier.duration_ms();
}

}  // namespace

PlanStyle style_of(const Subject& subject, const Params& params) {
  PlanStyle style{.notes = subject.notes};
  for (const FaultKind kind : random_kinds()) {
    if (can_be_drawn(subject, params, kind) && weight_of(params.faults(), kind) > 0) {
      style.kinds.push_back(kind);
    }
  }
  return style;
}

FaultKind FaultDrawer::kind(uint64_t fault_id, const std::vector<FaultKind>& kinds) const {
  if (kinds.size() == 1) return kinds.front();
  const Params::Faults& faults = params_.faults();
  // Add up the weights of all fault kinds, so that we can pick a kind at random. A higher weight
  // makes a kind more likely.
  int64_t total = 0;
  for (const FaultKind kind : kinds) total += weight_of(faults, kind);
  if (total == 0) return kinds.front();
  int64_t left = between(fault_id, FaultAspect::kKind, 0, total - 1);
  for (const FaultKind kind : kinds) {
    left -= weight_of(faults, kind);
    if (left < 0) return kind;
  }
  return kinds.back();
}

Fault draw_fault(uint64_t seed, const Params& params, const PlanStyle& style, uint64_t fault_id,
                 int64_t at_ms, int64_t end_ms) {
  const FaultDrawer drawer(seed, params);
  Fault fault;
  fault.mutable_trigger()->set_at_ms(at_ms);
  fault.set_kind(drawer.kind(fault_id, style.kinds));
  const bool is_quick = traits_of(fault.kind()).takes_down &&
                        drawer.between(fault_id, FaultAspect::kQuickRestart, 1, 4) == 1;
  const int64_t length_ms =
      is_quick ? drawer.between(fault_id, FaultAspect::kLength, 0, latency_ms_max(params))
               : drawer.between(fault_id, FaultAspect::kLength, 1, params.faults().length_ms_max());
  fault.set_duration_ms(std::min(length_ms, end_ms - at_ms));
  draw_fault_fields(drawer, fault_id, params, style, fault);
  return fault;
}

std::vector<Fault> draw_plan(uint64_t seed, const Params& params, const PlanStyle& style) {
  std::vector<Fault> plan;
  const int64_t interval_ms = params.faults().interval_ms();
  if (interval_ms == 0 || style.kinds.empty()) return plan;
  const FaultDrawer drawer(seed, params);
  const bool has_log = style.has_note(NoteKind::committed);
  const int64_t end_ms = params.duration_ms() - params.faults().calm_end_ms();
  int64_t at_ms = params.faults().calm_start_ms();
  for (uint64_t fault_id = 1;; ++fault_id) {
    at_ms += drawer.between(fault_id, FaultAspect::kGap, 0, 2 * interval_ms);
    if (at_ms >= end_ms) return plan;
    Fault fault = draw_fault(seed, params, style, fault_id, at_ms, end_ms);
    fault.set_id(std::ssize(plan) + 1);
    const bool is_aimed =
        drawer.between(fault_id, FaultAspect::kAimed, 1, 100) <= params.faults().aimed_percent();
    if (is_aimed && has_log) {
      trigger_on_note(drawer, fault_id, params, style, end_ms, fault);
    } else if (is_aimed && !plan.empty()) {
      trigger_on_aftermath(drawer, fault_id, params, style, plan.back(), fault);
    }
    const auto is_in_the_way = [&](const Fault& one) {
      return finds_node_down(fault, one, params);
    };
    if (!has_log && std::ranges::any_of(plan, is_in_the_way)) continue;
    plan.push_back(std::move(fault));
    if (drawer.between(fault_id, FaultAspect::kAccompanied, 1, 100) <=
        params.faults().aimed_percent()) {
      add_companions(seed, params, style, plan);
    }
  }
}

void ensure_effective_fault(uint64_t seed, const Params& params, std::vector<Fault>& plan) {
  const auto certain = [&](const Fault& fault) { return is_sure_to_take_effect(fault, params); };
  if (plan.empty() || std::any_of(plan.begin(), plan.end(), certain)) return;
  // If we get here, the run could end without any fault taking effect. Such a run would test
  // nothing. So overwrite the last fault with a crash, which always takes effect.
  const Fault drawn = plan.back();
  Fault& crash = plan.back();
  crash.Clear();
  crash.set_id(drawn.id());
  const Trigger& trigger = drawn.trigger();
  crash.mutable_trigger()->set_at_ms(trigger.has_at_ms() ? trigger.at_ms() : trigger.from_ms());
  crash.set_duration_ms(drawn.duration_ms());
  crash.set_kind(CRASH);
  const auto fault_id = static_cast<uint64_t>(drawn.id());
  crash.add_target()->set_node(
      FaultDrawer(seed, params).between(fault_id, FaultAspect::kTarget, 1, params.nodes()));
}

void add_effective_fault(uint64_t seed, const Params& params, PlanStyle style,
                         std::vector<Fault>& plan) {
  constexpr uint64_t kFaultId = 1'000'000;  // draw_plan() never gets this far
  const auto certain = [&](const Fault& fault) { return is_sure_to_take_effect(fault, params); };
  std::erase_if(style.kinds, [](FaultKind kind) { return !traits_of(kind).always_takes_effect; });
  const int64_t begin_ms = params.faults().calm_start_ms();
  const int64_t end_ms = params.duration_ms() - params.faults().calm_end_ms();
  if (params.faults().interval_ms() == 0 || style.kinds.empty() || begin_ms >= end_ms ||
      std::ranges::any_of(plan, certain)) {
    return;
  }
  const int64_t at_ms =
      FaultDrawer(seed, params).between(kFaultId, FaultAspect::kGap, begin_ms, end_ms - 1);
  plan.push_back(draw_fault(seed, params, style, kFaultId, at_ms, end_ms));
  plan.back().set_id(std::ssize(plan));
}

}  // namespace tally::sim
