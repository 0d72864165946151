// Runs of whole servers in which only an operator acts, on a quick network.
#pragma once

#include <vector>

#include "sim/plan/scenario.pb.h"

namespace tally::sim {

// One server run in eight is made into such a run.
bool draws_planned_changes(uint64_t seed, const Params& params);
Params with_planned_changes(uint64_t seed, Params params);
// Also true for scenarios and shrunken runs.
bool has_only_planned_changes(const Params& params, const std::vector<Fault>& plan);

}  // namespace tally::sim
