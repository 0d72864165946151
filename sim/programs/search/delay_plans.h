// Plans the faults that delay threads or loopback traffic. They last as long as all other faults
// together, on all nodes, and only a strategy switches them on.
#pragma once

#include <cstdint>
#include <vector>

#include "sim/plan/planner.h"
#include "sim/programs/process/base/machine_options.h"

namespace tally::sim {

inline bool is_delay(FaultKind kind) {
  return kind == DELAY_THREADS || kind == BUSY || kind == SLOW_LOOPBACK;
}

// Both kinds hold threads, either once, or wherever they draw it.
inline bool holds_threads(const Fault& fault) {
  return fault.kind() == DELAY_THREADS || fault.kind() == BUSY;
}
inline bool is_single_hold(const Fault& fault) {
  return holds_threads(fault) && (fault.has_file() || fault.has_call());
}
inline bool draws_holds(const Fault& fault) {
  return holds_threads(fault) && !is_single_hold(fault);
}

// A story names the places of single holds if there are only so many.
inline constexpr int kShownHoldsMax = 3;

// REQUIRES: is_single_hold(fault)
Hold hold_of(const Fault& fault);
// The fault has no trigger yet.
Fault fault_of(const Hold& hold, int64_t node);
// REQUIRES: is_single_hold(fault)
void set_length(Fault& fault, int64_t length_us);

void add_delays(uint64_t seed, const Params& params, FaultKind kind, std::vector<Fault>& plan);
// REQUIRES: is_delay(fault.kind())
PlanError delay_error(const Fault& fault);

}  // namespace tally::sim
