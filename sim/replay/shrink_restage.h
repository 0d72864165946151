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

// Returns a short run that may fail in the same way as the long run `spec`. It repeats a few of the
// faults and operations that led up to the failure, with another seed and slightly different
// timing. `failed_at_ms` is the time at which `spec` fails. Each value of `attempt` gives a
// different run. The run may be invalid, so check it before it is used.
RunSpec restaged(const RunSpec& spec, int64_t failed_at_ms, uint64_t attempt);

}  // namespace tally::sim
