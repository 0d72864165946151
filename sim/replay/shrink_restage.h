// Builds short runs from the last faults and operations of a long failing run.
//
// Some failures need a rare coincidence, such as a crash during one particular write. Removing any
// operation changes the timing a little, and the coincidence is gone. So the long run cannot be
// simplified step by step, even if hundreds of its operations are irrelevant. Instead, the caller
// tries thousands of short runs, until the coincidence happens again in one.
#pragma once

#include <cstdint>

#include "sim/world/world.h"

namespace tally::sim {

// Returns a short run that may fail in the same way as `spec`, which fails at `failed_at_ms`. Each
// `attempt` gives a different run. The run may be invalid, so check it before use.
RunSpec restaged(const RunSpec& spec, int64_t failed_at_ms, uint64_t attempt);

}  // namespace tally::sim
