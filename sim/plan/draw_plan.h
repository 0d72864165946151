// Draws random plans. A PlanStyle says what they are made of, and a subject adds the rest itself.
#pragma once

#include <algorithm>
#include <cstdint>
#include <functional>
#include <vector>

#include "core/draw.h"
#include "core/note.h"
#include "sim/plan/scenario.pb.h"
#include "sim/plan/streams.h"
#include "sim/plan/subject.h"

namespace tally::sim {

// The properties of a fault that are chosen at random, such as its kind and its duration. Each
// property gets its own random number.
enum class FaultAspect : uint64_t {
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
  kAction,
};

// Makes the random choices for a run's faults. If all faults shared one random generator, changing
// one fault would change all later ones. So each fault gets its own, independent random numbers.
// The parameter `fault_id` is the fault's number, counted from 1.
class FaultDrawer {
 public:
  FaultDrawer(uint64_t seed, const Params& params) : seed_(seed), params_(params) {}

  int64_t between(uint64_t fault_id, FaultAspect aspect, int64_t low, int64_t high) const {
    const uint64_t bits =
        draw(seed_, static_cast<uint64_t>(Stream::kPlan), fault_id, static_cast<uint64_t>(aspect));
    return low + static_cast<int64_t>(scale(bits, static_cast<uint64_t>(high - low) + 1));
  }

  // Chooses by the weights. If all are 0, chooses the first kind.
  FaultKind kind(uint64_t fault_id, const std::vector<FaultKind>& kinds) const;

  // Chooses at random how many milliseconds a repeating fault waits between its actions, for
  // example between two leadership transfers.
  int64_t period_ms(uint64_t fault_id) const {
    return between(fault_id, FaultAspect::kPeriod, params_.raft().heartbeat_ms(),
                   2 * params_.raft().election_timeout_ms());
  }

  // Adds one target to the fault: the leader, if it is known, in half of the cases, and otherwise
  // a random node.
  void add_one_target(uint64_t fault_id, bool knows_leader, Fault& fault) const {
    const int64_t pick = between(fault_id, FaultAspect::kTarget,
                                 knows_leader ? -params_.nodes() : 0, params_.nodes() - 1);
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
    const int64_t mask = between(fault_id, FaultAspect::kSide, 1, (int64_t{1} << nodes) - 2);
    for (int64_t node = 1; node <= nodes; ++node) {
      if (node != excluded && (mask >> (node - 1) & 1) != 0) side.Add()->set_node(node);
    }
    if (side.empty()) side.Add()->set_node(excluded == 1 ? 2 : 1);
  }

 private:
  const uint64_t seed_;
  const Params& params_;
};

struct PlanStyle {
  std::vector<FaultKind> kinds = {};
  std::vector<NoteKind> notes = {};  // see Subject::notes
  // Adds the fields that only this subject has. May be null.
  std::function<void(const FaultDrawer&, uint64_t fault_id, Fault&)> add_details = {};

  bool has_kind(FaultKind kind) const { return std::ranges::count(kinds, kind) > 0; }
  bool has_note(NoteKind note) const { return std::ranges::count(notes, note) > 0; }
};

// Returns the subject's notes, and those of its kinds that have a weight and can happen.
PlanStyle style_of(const Subject& subject, const Params& params);

// Returns a fault without an id that begins at `at_ms`, and is over by `end_ms`.
// REQUIRES: the style has kinds.
Fault draw_fault(uint64_t seed, const Params& params, const PlanStyle& style, uint64_t fault_id,
                 int64_t at_ms, int64_t end_ms);

// Returns a random list of faults for a run, sorted by time and numbered from 1. All of them begin
// before Params::duration_ms. The faults are independent, so you can remove one to simplify a
// failing run without changing the others.
std::vector<Fault> draw_plan(uint64_t seed, const Params& params, const PlanStyle& style);

// A run in which no fault takes effect tests nothing. So if no fault in `plan` is sure to take
// effect, this function replaces the last one with a crash, even if `params` disables crashes. An
// empty plan stays empty.
void ensure_effective_fault(uint64_t seed, const Params& params, std::vector<Fault>& plan);

// If no fault in `plan` is sure to take effect, appends one of the style's kinds that is, provided
// that there is one. Does nothing if the parameters ask for no random faults.
void add_effective_fault(uint64_t seed, const Params& params, PlanStyle style,
                         std::vector<Fault>& plan);

}  // namespace tally::sim
