// The simulator chooses the parameters and the faults of a run with Tally in mind. The functions in
// this file change them so that they make sense for another system.
#pragma once

#include <vector>

#include "sim/foreign/system.h"

namespace tally::sim {

// Returns true if the simulator may inject faults of this kind when it tests `system`.
bool is_allowed(const System& system, FaultKind kind);
// Adapts `params` to the system under test. Switches off the kinds of faults that the system does
// not allow. Also calls System::adjust(), in which the system can change any other parameter.
void fit_params(const System& system, Params& params);
// Returns the defaults for parameters that a scenario does not set. They describe a run without
// faults, and are adapted to the system under test. `run` is used only to find out which system
// that is.
Params calm_params_for(const Params& run);
// Adapts `plan`, the faults chosen for a run, to `system`. Removes the faults that the system does
// not allow. A fault that waits for an event that only Tally reports will instead wait for a
// general event, such as a leader's election.
void fit_plan(const System& system, std::vector<Fault>& plan);

}  // namespace tally::sim
