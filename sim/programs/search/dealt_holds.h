// Deals the passes of a test's run without faults out over the seeds, as cards. So a test of one
// millisecond has all its locks tried, and a seed needs breakpoints only at its own sites.
#pragma once

#include <cstdint>
#include <vector>

#include "sim/programs/process/base/machine_options.h"

namespace tally::sim {

// Returns false if DELAY_THREADS with this `place` searches while the test runs, as in a server.
bool is_dealt(const Passes& passes, uint64_t place);
// Consecutive numbers in `place` hold every point before they repeat one.
std::vector<Hold> deal_holds(const Passes& passes, uint64_t place, int64_t longest_us);

}  // namespace tally::sim
