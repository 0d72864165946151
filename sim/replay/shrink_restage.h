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

// Builds a short run from the last faults and operations of `spec`, a run that fails at
// `failed_at_ms`. Each `attempt` varies them at random, in the hope of hitting the same bug.
// The result may not be a valid scenario, so check it with make_run_spec() before running it.
RunSpec restaged(const RunSpec& spec, int64_t failed_at_ms, uint64_t attempt);

}  // namespace tally::sim
