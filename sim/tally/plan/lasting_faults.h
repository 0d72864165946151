// Faults of a minority that last long enough to show whether the majority serves without it
// (sim/tally/majority_oracle.h). They follow the other random faults, and so meet the logs,
// members and leaders that those have left.
#pragma once

#include <cstdint>
#include <vector>

#include "sim/plan/scenario.pb.h"

namespace tally::sim {

// Returns true for one seed in ten, unless the scenario chooses its faults or its length.
bool draws_lasting_faults(uint64_t seed, const Scenario& asked, const Params& params);
// Makes the run longer by a time without other faults.
Params with_time_for_lasting_faults(Params params);
// Does nothing if the parameters leave no such time.
void add_lasting_faults(uint64_t seed, const Params& params, std::vector<Fault>& plan);

}  // namespace tally::sim
