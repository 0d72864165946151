// The simulator chooses the parameters and the faults of a run with Tally in mind. The functions in
// this file change them so that they make sense for another system.
#pragma once

#include <vector>

#include "sim/foreign/system.h"

namespace tally::sim {

// Returns true if a run of this system may contain this kind of fault.
bool is_allowed(const System& system, FaultKind kind);
// Adapts `params` to the system under test. Switches off the kinds of faults that the system does
// not allow, and lets the system make its own changes.
void fit_params(const System& system, Params& params);
// Returns the default parameters for the system that `run` tests. They describe a run without
// faults, and are used wherever a scenario sets no value. For Tally with one group, the result is
// calm_params(). For other systems, fit_params() adapts these values.
Params calm_params_for(const Params& run);
// Adapts a random fault plan to `system`, by removing the faults that the system does not allow.
// Some faults wait for an event that only Tally reports. They are changed to wait for a general
// event instead, such as the election of a leader.
void fit_plan(const System& system, std::vector<Fault>& plan);

}  // namespace tally::sim
