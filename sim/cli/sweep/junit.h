// Writes the result of a sweep in JUnit's XML, which CI systems show. A report has a failure or an
// error exactly if the sweep's exit code is not 0.
#pragma once

#include <string>

#include "sim/cli/sweep/sweep_summary.h"

namespace tally::tools {

// Checks that the report can be written, and removes an older one, which would otherwise stand for
// a sweep that has ended early. Below `out_directory`, only a report of Tally may be replaced.
// Returns kExitOk, also if `path` is empty. Otherwise prints the error, and returns the exit code.
int prepare_junit_file(const std::string& path, const std::string& out_directory);

std::string junit_xml(const sim::SweepRecord& record, const SweepVerdict& verdict);

}  // namespace tally::tools
