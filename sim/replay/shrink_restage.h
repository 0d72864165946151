// Builds short runs from the end of a long failing run, to find a short one that hits the same bug.
// This helps when a bug depends on exact timing, such as a crash during one particular write.
// Removing operations one by one does not work then, because each removal changes the timing and
// hides the bug. Instead, the caller tries thousands of short runs until one fails.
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
