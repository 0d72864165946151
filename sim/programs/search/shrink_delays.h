// Shrinks DELAY_THREADS to the single delays that a failure needs.
#pragma once

#include "sim/replay/shrinker.h"

namespace tally::sim {

// REQUIRES: the shrinker's runs are recorded.
void single_out_delays(Shrinker& shrinker);

}  // namespace tally::sim
