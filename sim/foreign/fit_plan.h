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
// Returns the default parameters, which apply wherever a scenario sets no value. They describe a
// run without faults. They depend on the system under test, which `run` names. Tally with one Raft
// group gets calm_params() unchanged. Any other system gets a copy that fit_params() has adapted to
// it.
Params calm_params_for(const Params& run);
// Adapts a random fault plan to the system under test, by removing the faults that this system does
// not allow. Some faults are triggered by an event that only Tally reports. They get a general
// trigger instead, such as the election of a leader.
void fit_plan(const System& system, std::vector<Fault>& plan);

}  // namespace tally::sim
