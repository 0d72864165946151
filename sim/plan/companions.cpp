#include "sim/plan/companions.h"

#include <fmt/format.h>

#include <algorithm>
#include <string>
#include <utility>

#include "core/note.h"
#include "sim/plan/fault_kinds.h"
#include "sim/plan/param_drawer.h"
#include "sim/plan/plan.h"

namespace tally::sim {
namespace {

enum class Hits : uint8_t { kSameNodes, kLeader, kFollowers, kAllNodes, kNoteReporter };

struct Pair {
  FaultKind first;
  FaultKind companion;
  Hits hits;
  NoteKind note = {};  // for kNoteReporter: the companion waits for it
};

constexpr Pair kPairs[] = {
    // A leader with a lease is cut off. It wakes up late, or the others do not wait for it.
    {ISOLATE_LEADER, PAUSE, Hits::kSameNodes},
    {ISOLATE_LEADER, FALSE_ALARM, Hits::kSameNodes},
    // The old leader does not learn that its handover has succeeded, or learns it too late.
    {TRANSFER, ISOLATE_LEADER, Hits::kNoteReporter, NoteKind::transfer_sent},
    {TRANSFER, SLOW_LINK, Hits::kNoteReporter, NoteKind::transfer_received},
    // Several rare inputs reach one step of a leader that collects its input (raft.grouping_us).
    {TRANSFER, TAKE_SNAPSHOT, Hits::kLeader},
    {TRANSFER, CLOCK_JUMP, Hits::kLeader},
    {TRANSFER, PAUSE, Hits::kLeader},
    {CHANGE_MEMBERS, CHANGE_MEMBERS, Hits::kAllNodes},
    {CHANGE_MEMBERS, TRANSFER, Hits::kLeader},
    {CHANGE_MEMBERS, TAKE_SNAPSHOT, Hits::kLeader},
    {CHANGE_MEMBERS, CLOCK_JUMP, Hits::kLeader},
    // A snapshot takes so long that sessions, keys and counters expire meanwhile.
    {TAKE_SNAPSHOT, DISK_STALL, Hits::kSameNodes},
    {TAKE_SNAPSHOT, CLOCK_JUMP, Hits::kLeader},
    // Disks of the same size fill up at the same time.
    {DISK_FULL, DISK_FULL, Hits::kFollowers},
};

bool fits(const Pair& pair, const PlanStyle& style) {
  const bool has_roles = pair.hits == Hits::kLeader || pair.hits == Hits::kFollowers;
  return style.has_kind(pair.companion) &&
         (!has_roles || style.has_note(NoteKind::became_leader)) &&
         (pair.hits != Hits::kNoteReporter || style.has_note(pair.note));
}

void set_targets(const Pair& pair, const Fault& first, int64_t nodes, Fault& fault) {
  switch (pair.hits) {
    case Hits::kSameNodes: *fault.mutable_target() = first.target(); break;
    case Hits::kLeader: fault.add_target()->set_role(LEADER); break;
    case Hits::kNoteReporter: fault.add_target()->set_role(SUBJECT); break;
    case Hits::kAllNodes:
      for (int64_t node = 1; node <= nodes; ++node) fault.add_target()->set_node(node);
      break;
    case Hits::kFollowers:
      for (int64_t pick = 0; pick + 1 < nodes; ++pick) {
        Target& target = *fault.add_target();
        target.set_role(RANDOM_FOLLOWER);
        target.set_pick(pick);
      }
      break;
  }
}

void wait_for_note(NoteKind note, int64_t end_ms, Fault& fault) {
  Trigger& trigger = *fault.mutable_trigger();
  const int64_t from_ms = trigger.has_at_ms() ? trigger.at_ms() : trigger.from_ms();
  trigger.Clear();
  trigger.set_from_ms(from_ms);
  trigger.set_deadline_ms(std::max(from_ms, end_ms - fault.duration_ms()));
  trigger.mutable_when()->mutable_note()->set_name(
      std::string(kNoteNames[static_cast<size_t>(note)]));
}

}  // namespace

void add_companions(uint64_t seed, const Params& params, const PlanStyle& style,
                    std::vector<Fault>& plan) {
  const Fault first = plan.back();
  const ParamDrawer drawer(seed);
  const int64_t election_ms = params.raft().election_timeout_ms();
  for (const Pair& pair : kPairs) {
    if (pair.first != first.kind() || !fits(pair, style) ||
        weight_of(params.faults(), pair.companion) == 0) {
      continue;
    }
    const std::string key = fmt::format("fault {} {}", first.id(), fault_name(pair.companion));
    if (params.nodes() < 2 || !drawer.chance(key, 50)) continue;
    Fault& fault = plan.emplace_back();
    fault.set_id(std::ssize(plan));
    fault.set_kind(pair.companion);
    *fault.mutable_trigger() = first.trigger();
    fault.set_duration_ms(
        drawer.between(key + " length", first.duration_ms() / 2, first.duration_ms()));
    set_targets(pair, first, params.nodes(), fault);
    if (pair.hits == Hits::kNoteReporter) {
      wait_for_note(pair.note, params.duration_ms() - params.faults().calm_end_ms(), fault);
    }
    if (has_field(fault.kind(), "by_ms")) {
      fault.set_by_ms(drawer.between(key + " by", election_ms, 3 * election_ms));
    }
    if (fault.kind() == ISOLATE_LEADER) fault.set_sent_arrive(true);
    if (fault.kind() == CHANGE_MEMBERS) fault.set_period_ms(first.period_ms());
    if (fault.kind() == DISK_FULL) fault.set_room_bytes(first.room_bytes() / 4);
  }
}

}  // namespace tally::sim
