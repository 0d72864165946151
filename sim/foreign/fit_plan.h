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
// Returns the default parameters, which describe a run without faults. They apply wherever a
// scenario sets no value. The defaults depend on the system under test, so the function uses `run`
// to find out which system that is, and adapts them with fit_params() if necessary.
Params calm_params_for(const Params& run);
// Adapts a random fault plan to the system under test, in two ways:
// - Removes the faults that the system does not allow.
// - If a fault waits for an event that only Tally reports, makes the fault wait for an event that
//   any system can have, such as the election of a leader.
void fit_plan(const System& system, std::vector<Fault>& plan);

}  // namespace tally::sim
