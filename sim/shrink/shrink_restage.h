// Generates short random runs that resemble the end of a long failing run. The caller tries
// thousands of them, to find one that shows the same bug and is easier to debug.
//
// Simply shortening the long run does not always work, because some bugs need exact timing, such as
// a crash during one particular write. Removing any operation changes the timing.
#pragma once

#include <cstdint>

#include "sim/world/world.h"

namespace tally::sim {

// Returns a short run that may hit the same bug as the long run `spec`, which fails at
// `failed_at_ms`. The short run is a random variation of the end of `spec`, and each `attempt`
// gives a different variation. The result may be invalid, so check it with make_run_spec() before
// running it.
RunSpec draw_ending_variant(const RunSpec& spec, int64_t failed_at_ms, uint64_t attempt);

}  // namespace tally::sim
