// Lets a system of one's own run those of Tally's scenarios that make sense for any Raft.
#pragma once

#include <optional>
#include <string>

#include "sim/plan/subject.h"

namespace tally::sim {

// Returns why `fault` makes no sense for `subject`, or nullopt if it does.
std::optional<std::string> misfit_of(const Subject& subject, const Fault& fault);

// Removes from one of Tally's scenarios what holds only for Tally: its expectations, and operations
// that the workload does not have. Then lets `subject` adjust its parameters. Returns the reason if
// the scenario does not fit the system.
std::optional<std::string> generalize(const Subject& subject, Scenario& scenario);

}  // namespace tally::sim
