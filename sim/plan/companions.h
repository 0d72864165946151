// Faults that come together. Two independent faults hardly ever hit the same node at the same
// moment, so a random plan adds such pairs on purpose. It adds only kinds whose weight is above 0.
#pragma once

#include <cstdint>
#include <vector>

#include "sim/plan/draw_plan.h"
#include "sim/plan/scenario.pb.h"

namespace tally::sim {

// Appends companions for the last fault of `plan`, which has a duration. They begin with it, or at
// a note that it provokes, and are over when the calm end of the run begins.
void add_companions(uint64_t seed, const Params& params, const PlanStyle& style,
                    std::vector<Fault>& plan);

}  // namespace tally::sim
