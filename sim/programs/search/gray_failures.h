// A real computer often fails in stages: it is slow for a while, and then hangs or is unreachable.
// Meanwhile its peers repeat their requests, and it gets the copies when it is back. Independent
// faults hardly ever line up like that in the few runs that real programs can afford.
#pragma once

#include <cstdint>
#include <vector>

#include "sim/plan/scenario.pb.h"

namespace tally::sim {

constexpr FaultKind kGrayFailureKinds[] = {SLOW_LINK, PAUSE, PARTITION};

// Returns a plan of such failures for some of the seeds whose weights allow all these kinds, and
// otherwise nothing.
std::vector<Fault> draw_gray_failures(uint64_t seed, const Params& params, bool knows_leader);

}  // namespace tally::sim
