// Strain is what makes a day bad although nothing is broken: slow disks, slow links, and more load
// than a cluster can bear. Unlike a fault, it lasts until the last phase of a run.
#pragma once

#include <cstdint>

#include "sim/plan/scenario.pb.h"

namespace tally::sim {

// Returns the drawn parameters of a run of Tally, with strain for about one seed in five.
Params with_strain(uint64_t seed, Params params);

// Operations take much of a run's time, but bring no faults. So this lets clients think for so long
// that they make about 200, unless they send bursts.
void lighten_load(Params& params);

}  // namespace tally::sim
