// Plans the faults that delay threads or loopback traffic. They last as long as all other faults
// together, on all nodes, and only a strategy switches them on.
#pragma once

#include <cstdint>
#include <vector>

#include "sim/plan/planner.h"

namespace tally::sim {

inline bool is_delay(FaultKind kind) {
  return kind == DELAY_THREADS || kind == BUSY || kind == SLOW_LOOPBACK;
}

void add_delays(uint64_t seed, const Params& params, FaultKind kind, std::vector<Fault>& plan);
// REQUIRES: is_delay(fault.kind())
PlanError delay_error(const Fault& fault);

}  // namespace tally::sim
