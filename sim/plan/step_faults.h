// Draws faults that wait for a rare step. sim/world/steps/step_counts.h has the rule by which they
// find it.
#pragma once

#include <cstdint>
#include <optional>
#include <vector>

#include "sim/plan/draw_plan.h"

namespace tally::sim {

// What the number in StepSeen.pick says about how its fault waits.
struct Pick {
  enum Manner : uint8_t {
    kSteps,
    kPlaces,
    kSeldom,  // it passes over all steps that have been taken often, and treats the others alike
  };
  static constexpr uint64_t kPatienceMax = 3;

  explicit Pick(const Fault& fault);
  void store_in(Fault& fault) const;
  // The least s of the rule. It grows with the number of faults, so that the first steps of a
  // protocol do not take them all.
  uint64_t spread_min() const { return uint64_t{6} << patience; }

  Manner manner;
  uint64_t patience;
  // A start has so many steps that one kill would otherwise draw all other faults after it.
  bool skips_starts;
  uint64_t rest;
};

// The hash of its name gives each crash point one of these turns. A fault with a turn waits for the
// next such point that has had no other fault of that turn. So runs with all turns cover all points
// without knowing of each other.
inline constexpr uint64_t kTurnCount = 16;
// REQUIRES: the fault waits for a step.
void deal_turn(uint64_t turn, Fault& fault);
std::optional<uint64_t> dealt_turn_of(const Fault& fault);

// From its at_ms until `deadline_ms`, the fault now waits for a step, and hits the node that takes
// it.
void aim_at_rare_step(uint64_t seed, int64_t deadline_ms, Fault& fault);
// Does that to each random CRASH_POINT of the plan.
void aim_crash_points(uint64_t seed, const Params& params, std::vector<Fault>& plan);

// Appends Params.faults.rare_paths faults, whose kinds are drawn by their weights. They begin to
// wait all over the run, so that late steps find some that are left. A power loss may follow a
// failed sync.
void add_step_faults(uint64_t seed, const Params& params, const PlanStyle& style,
                     std::vector<Fault>& plan);

}  // namespace tally::sim
