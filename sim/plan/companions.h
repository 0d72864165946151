// Faults that come together. Two independent faults hardly ever hit the same node at the same
// moment, so a random plan adds such pairs on purpose. It adds only kinds whose weight is above 0.
#pragma once

#include <cstdint>
#include <vector>

#include "sim/plan/scenario.pb.h"

namespace tally::sim {

// Appends companions for the last fault of `plan`, which has a duration. They begin with it, or at
// a note that it provokes, and are over when the calm end of the run begins.
void add_companions(uint64_t seed, const Params& params, std::vector<Fault>& plan);

// If the run begins with a recovered node, appends the change that makes all nodes voters.
void add_first_growth(const Params& params, std::vector<Fault>& plan);

// May append a fault that makes disks small from the start: one of them for a while, or all of them
// for good if `params` leave a correct node a way to make room by itself.
// REQUIRES: the nodes are Tally's, and the run has no faults but those of draw_plan().
void add_small_disks(uint64_t seed, const Params& params, bool has_counters,
                     std::vector<Fault>& plan);

}  // namespace tally::sim
