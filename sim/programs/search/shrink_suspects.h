// What a failing run of real programs most likely needs, as far as its result tells.
#pragma once

#include <cstdint>
#include <vector>

#include "sim/world/run.h"

namespace tally::sim {

// When the failure had happened, counted like the times of faults.
int64_t failed_at_ms(const RunResult& result);

// Returns the listed operations that the verdict names.
// REQUIRES: `result` is that of `spec`, and has a record.
std::vector<ClientOperation> named_operations(const RunSpec& spec, const RunResult& result);

// Returns ever longer selections of the operations: those that the verdict names, all on their keys
// from then on, and all on their keys. If it names none, they are the first and the last one.
std::vector<std::vector<ClientOperation>> suspect_operations(const RunSpec& spec,
                                                             const RunResult& result);

// Returns ever longer selections of the faults: the last that takes a node down, and those that act
// while the named operations do, or else when the run fails.
std::vector<std::vector<Fault>> suspect_faults(const RunSpec& spec, const RunResult& result);

}  // namespace tally::sim
