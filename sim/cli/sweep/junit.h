// Writes the result of a sweep in JUnit's XML, which CI systems show. A report has a failure or an
// error exactly if the sweep's exit code is not 0.
#pragma once

#include <string>

#include "sim/cli/sweep/sweep_summary.h"

namespace tally::tools {

// Checks that the report can be written, and removes an older one, which would otherwise stand for
// a sweep that has ended early. Prints the error, and returns false, if that fails.
bool prepare_junit_file(const std::string& path);

std::string junit_xml(const sim::SweepRecord& record, const SweepVerdict& verdict);

}  // namespace tally::tools
