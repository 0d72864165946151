#include "sim/plan/plan.h"

#include <algorithm>
#include <iterator>
#include <span>

#include "core/draw.h"
#include "core/raft/members.h"
#include "sim/plan/companions.h"
#include "sim/plan/fault_kinds.h"
#include "sim/plan/levels.h"
#include "sim/plan/progress.h"
#include "sim/plan/streams.h"

namespace tally::sim {
namespace {

// The properties of a fault that are chosen at random, such as its kind and its duration. Each
// property gets its own random number.
enum class Aspect : uint64_t {
  kGap,
  kKind,
  kTarget,
  kSide,
  kLength,
  kAmount,
  kPoint,
  kClients,
  kPlace,
  kRestart,
  kPick,
  kSentArrive,
  kAimed,
  kNote,
  kNoteCount,
  kNoteNode,
  kSubject,
  kAfter,
  kPeriod,
  kAtMembersChange,
  kAtHarmfulNote,
  kDamage = 40,
  kDamageAim,
  kBlockBytes,
  kFullManner,
  kQuickRestart,
  kAccompanied,
  kFiles,
};

// We hash this key with the seed to decide at random whether to restart all nodes or only a
// majority. The value 1000 has no special meaning. It only has to differ from the keys of other
// random choices, such as the per-node keys 0, 1, 2, ... in draw_healed().
constexpr int64_t kAllHealedKey = 1000;

// Makes the random choices for a run's faults. If all faults shared one random generator, changing
// one fault would change all later ones. So each fault gets its own, independent random numbers.
// The parameter `fault_id` is the fault's number, counted from 1.
class FaultDrawer {
 public:
  FaultDrawer(uint64_t seed, const Params& params) : seed_(seed), params_(params) {}

  int64_t between(uint64_t fault_id, Aspect aspect, int64_t low, int64_t high) const {
    const uint64_t bits =
        draw(seed_, static_cast<uint64_t>(Stream::kPlan), fault_id, static_cast<uint64_t>(aspect));
    return low + static_cast<int64_t>(scale(bits, static_cast<uint64_t>(high - low) + 1));
  }

  FaultKind kind(uint64_t fault_id) const {
    const Params::Faults& faults = params_.faults();
    // Add up the weights of all fault kinds, so that we can pick a kind at random. A higher weight
    // makes a kind more likely.
    int64_t total = 0;
    for (int kind = FaultKind_MIN; kind <= kLastRandomFaultKind; ++kind) {
      total += weight_of(faults, static_cast<FaultKind>(kind));
    }
    if (total == 0) return PARTITION;
    int64_t left = between(fault_id, Aspect::kKind, 0, total - 1);
    for (int kind = FaultKind_MIN; kind <= kLastRandomFaultKind; ++kind) {
      left -= weight_of(faults, static_cast<FaultKind>(kind));
      if (left < 0) return static_cast<FaultKind>(kind);
    }
    return PARTITION;
  }

  // Chooses at random how many milliseconds a repeating fault waits between its actions, for
  // example between two leadership transfers.
  int64_t period_ms(uint64_t fault_id) const {
    return between(fault_id, Aspect::kPeriod, params_.raft().heartbeat_ms(),
                   2 * params_.raft().election_timeout_ms());
  }

  // Adds one target to the fault: the leader in half of the cases, and otherwise a random node.
  void add_one_target(uint64_t fault_id, Fault& fault) const {
    const int64_t pick = between(fault_id, Aspect::kTarget, -params_.nodes(), params_.nodes() - 1);
    Target& target = *fault.add_target();
    if (pick < 0) {
      target.set_role(LEADER);
    } else {
      target.set_node(pick + 1);
    }
  }

  // A network partition splits the nodes into two non-empty sides. This function picks one side at
  // random, and adds its nodes to `side`. It never picks the node `excluded`, if one is given.
  // REQUIRES: the cluster has at least two nodes.
  void add_side(uint64_t fault_id, google::protobuf::RepeatedPtrField<Target>& side,
                int64_t excluded = 0) const {
    const int64_t nodes = params_.nodes();
    const int64_t mask = between(fault_id, Aspect::kSide, 1, (int64_t{1} << nodes) - 2);
    for (int64_t node = 1; node <= nodes; ++node) {
      if (node != excluded && (mask >> (node - 1) & 1) != 0) side.Add()->set_node(node);
    }
    if (side.empty()) side.Add()->set_node(excluded == 1 ? 2 : 1);
  }

 private:
  const uint64_t seed_;
  const Params& params_;
};

// Returns true if it has aimed the fault at another group than the first.
bool draw_group(const FaultDrawer& drawer, uint64_t fault_id, const Params& params, Fault& fault) {
  const int64_t group = drawer.between(fault_id, Aspect::kSide, 1, params.groups());
  if (group > 1) fault.set_group(group);
  return group > 1;
}

// Chooses where a fault damages the disk, and how.
void draw_damage(const FaultDrawer& drawer, uint64_t fault_id, const Params& params, Fault& fault) {
  if (fault.kind() == BIT_ROT && draw_group(drawer, fault_id, params, fault)) return;
  constexpr Fault::Aim kAims[] = {Fault::DATA,
                                  Fault::DATA,
                                  Fault::DATA,
                                  Fault::ANYWHERE,
                                  Fault::NEWEST_WRITE,
                                  Fault::NEWEST_WRITE,
                                  Fault::INTERRUPTED_WRITE};
  const int64_t last = std::ssize(kAims) - (fault.restart() ? 1 : 2);
  const Fault::Aim aim = kAims[drawer.between(fault_id, Aspect::kDamageAim, 0, last)];
  if (is_server_level(params) && fault.kind() != MISDIRECTED_WRITE &&
      drawer.between(fault_id, Aspect::kFiles, 1, 4) == 1) {
    fault.set_file("NODE");
  } else if (aim != Fault::DATA) {
    fault.set_aim(aim);
  }
  if (fault.kind() != BIT_ROT) return;
  const auto damage = static_cast<Fault::Damage>(
      drawer.between(fault_id, Aspect::kDamage, Fault::Damage_MIN, Fault::Damage_MAX));
  const bool hits_file = damage == Fault::CUT || damage == Fault::MISSING;
  if (damage == Fault::BIT || (hits_file && !fault.restart())) return;
  fault.set_damage(damage);
  if (damage == Fault::MISSING) {
    fault.clear_file();
    fault.clear_aim();
  }
  if (hits_file) return;
  // Smaller segments are miniatures, in which a sector stands for a block.
  const bool has_blocks = params.disk().segment_bytes() >= 16384;
  if (has_blocks && drawer.between(fault_id, Aspect::kBlockBytes, 0, 1) == 1) {
    fault.set_block_bytes(4096);
  }
}

// Chooses random values for the fields that a fault of this kind needs, such as its targets.
void draw_fault_fields(const FaultDrawer& drawer, uint64_t fault_id, const Params& params,
                       Fault& fault) {
  const bool alone = params.nodes() == 1;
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
        fault.set_clients(drawer.between(fault_id, Aspect::kClients, 1, 4) == 1);
      }
      if (fault.kind() == FLAP) {
        const int64_t period_max = std::max<int64_t>(2, params.raft().election_timeout_ms());
        fault.set_period_ms(drawer.between(fault_id, Aspect::kAmount, 1, period_max));
      }
      break;
    case ISOLATE_LEADER:
      fault.add_target()->set_role(LEADER);
      fault.set_clients(drawer.between(fault_id, Aspect::kClients, 1, 4) == 1);
      break;
    case BRIDGE: {
      const int64_t bridge = drawer.between(fault_id, Aspect::kTarget, 1, params.nodes());
      fault.add_target()->set_node(bridge);
      if (params.nodes() > 2) drawer.add_side(fault_id, *fault.mutable_peer(), bridge);
      break;
    }
    case RING:
    case CRASH_ALL: break;
    case CRASH_POINT:
      drawer.add_one_target(fault_id, fault);
      fault.set_point(static_cast<CrashPoint>(
          drawer.between(fault_id, Aspect::kPoint, CrashPoint_MIN, CrashPoint_MAX)));
      break;
    case CLOCK_JUMP:
      drawer.add_one_target(fault_id, fault);
      fault.set_by_ms(
          drawer.between(fault_id, Aspect::kAmount, 1, 4 * params.raft().election_timeout_ms()));
      break;
    case STALL_THREADS:
      drawer.add_one_target(fault_id, fault);
      fault.set_place(drawer.between(fault_id, Aspect::kPlace, 0, 999'999));
      break;
    case SLOW_DISK:
      drawer.add_one_target(fault_id, fault);
      fault.set_factor(int64_t{1} << drawer.between(fault_id, Aspect::kAmount, 1, 8));
      // A slowed call outlasts its fault, but must end before the nodes have to have recovered. In
      // a shared queue, several such calls add up.
      while (fault.factor() * params.disk().sync_us_max() >
             (params.disk().bytes_per_ms() > 0 ? 4'000 : 26'000) * pace_ms(params)) {
        fault.set_factor(fault.factor() / 2);
      }
      break;
    case SLOW_LINK:
      drawer.add_one_target(fault_id, fault);
      fault.set_by_ms(
          drawer.between(fault_id, Aspect::kAmount, 1, 2 * params.raft().election_timeout_ms()));
      break;
    case RESET_LINKS: {
      drawer.add_one_target(fault_id, fault);
      const auto silence = static_cast<int>(drawer.between(fault_id, Aspect::kAmount, 0, 2));
      if (is_server_level(params) && Fault::Silence_IsValid(silence)) {
        fault.set_silence(static_cast<Fault::Silence>(silence));
      }
      break;
    }
    case WIPE:
      drawer.add_one_target(fault_id, fault);
      draw_group(drawer, fault_id, params, fault);
      break;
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
    case TAKE_SNAPSHOT: drawer.add_one_target(fault_id, fault); break;
    case TRANSFER:
      // In two cases out of three, request a single leadership transfer. Otherwise, keep passing
      // the leadership around among a random set of nodes.
      if (drawer.between(fault_id, Aspect::kAmount, 1, 3) > 1) {
        drawer.add_one_target(fault_id, fault);
      } else {
        drawer.add_side(fault_id, *fault.mutable_target());
        fault.set_period_ms(drawer.period_ms(fault_id));
      }
      break;
    case CHANGE_MEMBERS:
      drawer.add_side(fault_id, *fault.mutable_target());
      fault.set_period_ms(drawer.period_ms(fault_id));
      break;
    case ROLLING_RESTART:
      for (int64_t node = 1; node <= params.nodes(); ++node) fault.add_target()->set_node(node);
      fault.set_period_ms(drawer.period_ms(fault_id));
      break;
    case MOVE_ADDRESS:
    case NEW_DISK:
      drawer.add_one_target(fault_id, fault);
      fault.set_period_ms(drawer.period_ms(fault_id));
      break;
    case FALSE_ALARM:
      // In a false alarm, some nodes are wrongly told that another node is dead. First pick the
      // "dead" node. Then pick who is told, unless the cluster has only one node.
      drawer.add_one_target(fault_id, fault);
      if (alone) break;
      if (drawer.between(fault_id, Aspect::kAmount, 0, 1) == 0) {
        fault.add_peer()->set_node(fault.target(0).node() % params.nodes() + 1);
      } else {
        drawer.add_side(fault_id, *fault.mutable_peer(), fault.target(0).node());
      }
      break;
    case DISK_FULL:
      drawer.add_one_target(fault_id, fault);
      fault.set_room_bytes(
          drawer.between(fault_id, Aspect::kAmount, 0, 2 * params.disk().segment_bytes()));
      if (drawer.between(fault_id, Aspect::kFullManner, 1, 4) == 1) {
        fault.set_copy_on_write(true);
        fault.set_room_bytes(fault.room_bytes() % 2 == 0 ? 0 : fault.room_bytes() % 2048);
      }
      break;
    case BIT_ROT:
    case MISDIRECTED_WRITE:
    case READ_ERROR:
      drawer.add_one_target(fault_id, fault);
      fault.set_place(drawer.between(fault_id, Aspect::kPlace, 0, kDamageOffsetMax));
      fault.set_restart(drawer.between(fault_id, Aspect::kRestart, 1, 3) > 1);
      draw_damage(drawer, fault_id, params, fault);
      break;
    // This kind of fault is used only in scenario files, never in random plans.
    case MESSAGES: break;
  }
  if (traits_of(fault.kind()).scope == FaultScope::kCut) {
    fault.set_sent_arrive(drawer.between(fault_id, Aspect::kSentArrive, 1, 3) == 1);
  }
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

// Changes when the fault begins: not at a fixed time any more, but when a node reports a certain
// note (trace event) for the Nth time. So faults also begin at events that happen rarely, which a
// random time would almost never hit.
//
// If some notes are especially suitable for this kind of fault, the function chooses one of them in
// four cases out of five, and the fault begins when this note is reported next. Otherwise, all
// kinds of notes have the same probability. If the note does not appear before the deadline, the
// fault never begins.
void trigger_on_note(const FaultDrawer& drawer, uint64_t fault_id, const Params& params,
                     int64_t end_ms, Fault& fault) {
  const int64_t from_ms = fault.trigger().at_ms();
  Trigger& trigger = *fault.mutable_trigger();
  trigger.Clear();
  trigger.set_from_ms(from_ms);
  const int64_t heartbeat_ms = params.raft().heartbeat_ms();
  const int64_t after_ms =
      std::max<int64_t>(0, drawer.between(fault_id, Aspect::kAfter, -heartbeat_ms, heartbeat_ms));
  trigger.set_after_ms(after_ms);
  trigger.set_deadline_ms(std::max(from_ms, end_ms - fault.duration_ms() - after_ms));
  NoteSeen& note = *trigger.mutable_when()->mutable_note();
  const std::span<const NoteKind> worst = most_harmful_notes(fault, params);
  if (!worst.empty() && drawer.between(fault_id, Aspect::kAtHarmfulNote, 1, 5) > 1) {
    const int64_t which = drawer.between(fault_id, Aspect::kNote, 0, std::ssize(worst) - 1);
    note.set_name(std::string(kNoteNames[static_cast<size_t>(worst[static_cast<size_t>(which)])]));
    trigger.clear_after_ms();
    fault.clear_target();
    fault.add_target()->set_role(fault.kind() == TRANSFER ? RANDOM_FOLLOWER : SUBJECT);
    return;
  }
  const auto possible_count = static_cast<int64_t>(NoteKind::impossible_term);
  auto kind = static_cast<NoteKind>(drawer.between(fault_id, Aspect::kNote, 0, possible_count - 1));
  const bool members_can_change = params.spares() > 0;
  // With a chance of 1 in 3, trigger this fault at the start or end of a membership change. These
  // moments would otherwise rarely be tested.
  if (members_can_change && drawer.between(fault_id, Aspect::kAtMembersChange, 1, 3) == 1) {
    const bool begins = drawer.between(fault_id, Aspect::kNote, 0, 1) == 0;
    kind = begins ? NoteKind::members_change_begun : NoteKind::members_changed;
  }
  note.set_name(std::string(kNoteNames[static_cast<size_t>(kind)]));
  constexpr int64_t kCounts[] = {1, 1, 1, 2, 3, 8};
  note.set_count(kCounts[drawer.between(fault_id, Aspect::kNoteCount, 0, std::ssize(kCounts) - 1)]);
  const int64_t node = drawer.between(fault_id, Aspect::kNoteNode, -params.nodes(), params.nodes());
  if (node > 0) note.set_node(node);
  const bool is_repeated_transfer = fault.kind() == TRANSFER && fault.has_period_ms();
  // True if we are free to choose which node this fault hits. For example, ISOLATE_LEADER gives no
  // choice, because it must hit the leader.
  const bool can_retarget = fault.target_size() > 0 && fault.kind() != ISOLATE_LEADER &&
                            fault.kind() != BRIDGE && fault.kind() != CHANGE_MEMBERS &&
                            !is_repeated_transfer;
  // In half of the cases, aim the fault at the node whose event triggers it. For example, if an
  // election triggers a crash, the new leader is the node that crashes.
  if (can_retarget && drawer.between(fault_id, Aspect::kSubject, 0, 1) == 1) {
    fault.clear_target();
    fault.add_target()->set_role(SUBJECT);
  }
}

}  // namespace

std::vector<Fault> draw_plan(uint64_t seed, const Params& params) {
  std::vector<Fault> plan;
  const int64_t interval_ms = params.faults().interval_ms();
  if (interval_ms == 0) return plan;
  const FaultDrawer drawer(seed, params);
  const int64_t end_ms = params.duration_ms() - params.faults().calm_end_ms();
  int64_t at_ms = params.faults().calm_start_ms();
  for (uint64_t fault_id = 1;; ++fault_id) {
    at_ms += drawer.between(fault_id, Aspect::kGap, 0, 2 * interval_ms);
    if (at_ms >= end_ms) return plan;
    Fault fault;
    fault.set_id(std::ssize(plan) + 1);
    fault.mutable_trigger()->set_at_ms(at_ms);
    fault.set_kind(drawer.kind(fault_id));
    const bool is_quick = traits_of(fault.kind()).takes_down &&
                          drawer.between(fault_id, Aspect::kQuickRestart, 1, 4) == 1;
    const int64_t length_ms =
        is_quick ? drawer.between(fault_id, Aspect::kLength, 0, latency_ms_max(params))
                 : drawer.between(fault_id, Aspect::kLength, 1, params.faults().length_ms_max());
    fault.set_duration_ms(std::min(length_ms, end_ms - at_ms));
    draw_fault_fields(drawer, fault_id, params, fault);
    if (drawer.between(fault_id, Aspect::kAimed, 1, 100) <= params.faults().aimed_percent()) {
      trigger_on_note(drawer, fault_id, params, end_ms, fault);
    }
    plan.push_back(std::move(fault));
    if (drawer.between(fault_id, Aspect::kAccompanied, 1, 100) <= params.faults().aimed_percent()) {
      add_companions(seed, params, plan);
    }
  }
}

bool is_sure_to_take_effect(const Fault& fault, const Params& params) {
  // Only a fault with a fixed start time is sure to happen. Any other fault could wait forever for
  // its trigger.
  if (!fault.trigger().has_at_ms()) return false;
  const FaultTraits& traits = traits_of(fault.kind());
  if (params.nodes() - params.spares() < traits.nodes_min) return false;
  const bool by_role = std::any_of(fault.target().begin(), fault.target().end(),
                                   [](const Target& target) { return target.has_role(); });
  // At time 0, no node is running yet. So a fault cannot pause a node, or find one by its role
  // (such as the leader).
  if (fault.trigger().at_ms() == 0 && (by_role || fault.kind() == PAUSE)) return false;
  // A BRIDGE fault splits the cluster into two groups, which cannot reach each other, but can both
  // reach the target node. It has no effect if one of the groups is empty.
  if (fault.kind() == BRIDGE) {
    return fault.peer_size() > 0 && fault.peer_size() < params.nodes() - 1;
  }
  // A fault that damages data might find the disk empty and do nothing. So it is sure to have an
  // effect only if it also takes the node down.
  if (traits.damages_disk) return takes_down(fault);
  return traits.always_takes_effect;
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
      FaultDrawer(seed, params).between(fault_id, Aspect::kTarget, 1, params.nodes()));
}

std::vector<int64_t> draw_healed(uint64_t seed, const Params& params) {
  const auto bits = [&](int64_t key) {
    return draw(seed, static_cast<uint64_t>(Stream::kHealedNodes), static_cast<uint64_t>(key));
  };
  // Put the nodes in a random order, so that we can pick a random majority from the front of the
  // list.
  std::vector<std::pair<uint64_t, int64_t>> drawn;
  for (int64_t node = 1; node <= params.nodes(); ++node) drawn.emplace_back(bits(node - 1), node);
  std::sort(drawn.begin(), drawn.end());
  // After the faults, the simulator brings back either all nodes or only a majority, chosen at
  // random. If the run can change the members, bring back all, because we do not know yet which
  // nodes will form a majority.
  const bool all = bits(kAllHealedKey) % 2 == 0 || params.spares() > 0;
  const size_t count = all ? drawn.size() : majority_of(drawn.size());
  std::vector<int64_t> healed;
  for (size_t i = 0; i < count; ++i) healed.push_back(drawn[i].second);
  std::sort(healed.begin(), healed.end());
  return healed;
}

std::vector<Fault> expand_repeats(const Fault& fault) {
  std::vector<Fault> all;
  for (int64_t i = 0; i < std::max<int64_t>(1, fault.times()); ++i) {
    Fault one = fault;
    one.clear_times();
    one.clear_every_ms();
    const int64_t later_ms = i * fault.every_ms();
    const Trigger& trigger = fault.trigger();
    if (later_ms > 0 && trigger.has_at_ms()) {
      one.mutable_trigger()->set_at_ms(trigger.at_ms() + later_ms);
    } else if (later_ms > 0 && trigger.has_when()) {
      one.mutable_trigger()->set_after_ms(trigger.after_ms() + later_ms);
    }
    all.push_back(std::move(one));
  }
  return all;
}

void draw_random_followers(uint64_t seed, const Params& params, std::vector<Fault>& plan) {
  const FaultDrawer drawer(seed, params);
  for (Fault& fault : plan) {
    for (auto* side : {fault.mutable_target(), fault.mutable_peer()}) {
      for (Target& target : *side) {
        if (target.role() != RANDOM_FOLLOWER || target.has_pick()) continue;
        const int64_t last = std::max<int64_t>(0, params.nodes() - 2);
        // Choose at random which follower the fault will hit, and save this choice in the plan.
        target.set_pick(drawer.between(static_cast<uint64_t>(fault.id()), Aspect::kPick, 0, last));
      }
    }
  }
}

void set_weight(Params::Faults& faults, FaultKind kind, int64_t weight) {
  const auto* field = faults.GetDescriptor()->FindFieldByNumber(kind + 2);
  faults.GetReflection()->SetInt64(&faults, field, weight);
}

bool takes_down(const Fault& fault) {
  return traits_of(fault.kind()).takes_down || fault.restart();
}

bool lets_leader_choose(const Fault& transfer) {
  return transfer.target_size() == 1 && transfer.target(0).role() == LEADER &&
         transfer.target(0).has_role() && !transfer.has_period_ms();
}

std::optional<NoteKind> parse_note_kind(std::string_view name) {
  if (name == kCommandsShareEntryAlias) return NoteKind::commands_share_entry;
  const auto* found = std::find(std::begin(kNoteNames), std::end(kNoteNames), name);
  if (found == std::end(kNoteNames)) return std::nullopt;
  return static_cast<NoteKind>(found - std::begin(kNoteNames));
}

bool has_end(const Fault& fault) {
  const FaultTraits& traits = traits_of(fault.kind());
  // A fault that happens in an instant and does not repeat, such as a single clock jump, has no end
  // time.
  if ((traits.is_instant && !fault.has_period_ms()) ||
      // Damaging a disk takes no time, so such a fault normally has no duration. But if its
      // `restart` flag is set, the node also crashes, and stays down for the fault's duration.
      (has_field(fault.kind(), "restart") && !fault.restart())) {
    return false;
  }
  return fault.has_duration_ms() && !fault.permanent();
}

}  // namespace tally::sim
