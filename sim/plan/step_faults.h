// Draws faults that wait for a rare step. sim/world/step_counts.h has the rule by which they find
// it.
#pragma once

#include <cstdint>
#include <vector>

#include "sim/plan/draw_plan.h"

namespace tally::sim {

// StepSeen.pick also decides how its fault tells a rare step.
enum class PickManner : uint8_t {
  kSteps,
  kPlaces,
  kSeldom,  // it passes over all steps that have been taken often, and treats the others alike
};
inline PickManner manner_of(int64_t pick) {
  return static_cast<PickManner>(static_cast<uint64_t>(pick) % 3);
}
inline int64_t with_manner(int64_t pick, PickManner manner) {
  return pick - pick % 3 + static_cast<int64_t>(manner);
}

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
