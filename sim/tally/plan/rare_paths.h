// A bug on a rare path often does no harm until something else happens right afterwards. So faults
// wait for the rare steps of Tally's nodes, and hit that node or its peer, often with requests.
#pragma once

#include <cstdint>
#include <vector>

#include "sim/plan/draw_plan.h"

namespace tally::sim {

// Appends the faults for Params.faults.rare_paths. A kind whose weight `asked` sets to 0 is not
// used.
void add_rare_paths(uint64_t seed, const Params& params, const Params& asked, PlanStyle style,
                    std::vector<Fault>& plan);

}  // namespace tally::sim
