// Tries to reproduce a bug with only the last few faults and operations of a long run. This helps
// with timing bugs, which disappear when operations are removed one by one.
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
