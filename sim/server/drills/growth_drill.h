// The end of a drill: a cluster of one node gets two more, with the verbs of `tallyctl members`.
// Each command must succeed, and print what the cluster then is.
#pragma once

#include <cstdint>

#include "sim/server/drills/drill.h"

namespace tally::sim {

// REQUIRES: only the computer `first` runs, and its node is the only member of all groups.
void run_growth_drill(Drill& drill, uint32_t first);

}  // namespace tally::sim
