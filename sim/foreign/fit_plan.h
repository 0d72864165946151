// Adapts a simulation's parameters and faults, which were chosen for Tally, so that they can be
// used to test another system.
#pragma once

#include <vector>

#include "sim/foreign/system.h"

namespace tally::sim {

// Returns true if the simulator may inject faults of this kind when it tests `system`.
bool is_allowed(const System& system, FaultKind kind);
// Adapts `params` to the system under test. Switches off the kinds of faults that the system does
// not allow. Also calls System::adjust(), in which the system can change any other parameter.
void fit_params(const System& system, Params& params);
// Returns the default parameters for a calm (fault-free) run. They depend on which system we are
// testing, so pass the current run's parameters as `run`.
Params calm_params_for(const Params& run);
// Adapts `plan` to `system`, such as another Raft library:
// - Removes the faults that `system` does not allow.
// - If a fault waits for an event that only our own nodes report, makes it wait for one that every
//   Raft has, such as an election.
void fit_plan(const System& system, std::vector<Fault>& plan);

}  // namespace tally::sim
