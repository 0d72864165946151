// A test gets none of its user's variables unless it is given them, and many suites then skip
// tests.
#pragma once

#include <string>

#include "sim/plan/subject.h"
#include "sim/world/run.h"

namespace tally::tools {

// Returns a row that names the variables of this process which the test has not got, or "" if it
// has skipped no test. No run depends on this.
std::string dropped_variables_row(const sim::Subject& subject, const sim::TestRun* test,
                                  bool has_passed);

}  // namespace tally::tools
