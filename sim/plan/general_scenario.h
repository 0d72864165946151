// What Planner::adapt() and Planner::misfit_of() have in common for all subjects but Tally, for
// whose nodes the scenarios in scenarios/ were written.
#pragma once

#include <optional>
#include <string>

#include "sim/plan/subject.h"

namespace tally::sim {

// Says why the subject does not survive `fault`, or cannot trigger it.
std::optional<std::string> general_misfit_of(const Subject& subject, const Fault& fault);

// Removes what `scenario` expects of Tally, or says why it does not fit. Leaves the parameters to
// the caller.
std::optional<std::string> generalize(const Subject& subject, Scenario& scenario);

// Says why the parameters need Tally's nodes, or returns "".
std::string only_for_tally_error(const Params& params);

}  // namespace tally::sim
