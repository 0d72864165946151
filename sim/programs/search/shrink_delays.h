// Shrinks DELAY_THREADS to the single delays that a failure needs.
#pragma once

#include "sim/shrink/shrinker.h"

namespace tally::sim {

// REQUIRES: the shrinker's runs are recorded.
void single_out_delays(Shrinker& shrinker);

// Replaces all faults of this kind.
Shrinker::Change with_delays(FaultKind kind, const std::vector<Fault>& delays);
// Replaces them by as few of the single delays in `left` as it can. Returns false if many remain.
bool halve_delays(Shrinker& shrinker, FaultKind kind, std::vector<Fault> left);

}  // namespace tally::sim
