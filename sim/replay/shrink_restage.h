// Builds short runs that resemble the end of a long failing run.
//
// Some failures need a rare coincidence, such as a crash during one particular write. Removing any
// operation changes the timing a little, and the coincidence is gone. So a long run may seem to
// need hundreds of operations, although they have nothing to do with the failure. To get rid of
// them, shrinking tries thousands of short runs, until the coincidence happens again in one.
#pragma once

#include <cstdint>

#include "sim/world/world.h"

namespace tally::sim {

// Returns a short run with the last faults and a few of the last operations of `spec`, at slightly
// different times and with another seed. `failed_at_ms` is the time at which `spec` fails. Each
// value of `attempt` gives a different run. The run may be invalid, so check it before it is used.
RunSpec restaged(const RunSpec& spec, int64_t failed_at_ms, uint64_t attempt);

}  // namespace tally::sim
