// Lets a system of one's own run those of Tally's scenarios that make sense for any Raft.
#pragma once

#include <optional>
#include <string>

#include "sim/foreign/system.h"

namespace tally::sim {

// Returns why `fault` makes no sense for `system`, or nullopt if it does.
std::optional<std::string> misfit_of(const System& system, const Fault& fault);

// Removes from one of Tally's scenarios what holds only for Tally: its expectations, and operations
// that the workload does not have. Then lets `system` adjust its parameters. Returns the reason if
// the scenario does not fit the system.
std::optional<std::string> generalize(const System& system, Scenario& scenario);

}  // namespace tally::sim
