// Shrinks the faults that wait for risks (sim/plan/risks.h).
#pragma once

#include "sim/shrink/shrinker.h"

namespace tally::sim {

// A fault then waits for the risk that it has met, whichever earlier ones are removed.
void pin_risks(Shrinker& shrinker);
// Tries fixed times instead. A corrected server takes no such risk, so only these make the scenario
// a regression test.
void time_risks(Shrinker& shrinker);

}  // namespace tally::sim
