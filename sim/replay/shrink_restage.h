// A long failing run is hard to debug. This file generates short runs that resemble its end, in the
// hope that one of them shows the same bug.
//
// Removing operations one by one does not always work. Some bugs need exact timing, such as a crash
// during one particular write, and every removal changes the timing. So the caller tries thousands
// of short runs, until one of them has the right timing.
#pragma once

#include <cstdint>

#include "sim/world/world.h"

namespace tally::sim {

// Returns a short run that may hit the same bug as the long run `spec`, which fails at
// `failed_at_ms`. The short run is a random variation of the end of `spec`, and each `attempt`
// gives a different variation. The result may be invalid, so check it with make_run_spec() before
// running it.
RunSpec restaged(const RunSpec& spec, int64_t failed_at_ms, uint64_t attempt);

}  // namespace tally::sim
