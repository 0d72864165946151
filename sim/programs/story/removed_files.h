// A server may miss a file that it has removed itself, long before the fault that shows it. Servers
// remove and rename files all the time, so a story has only the changes of files that errors name.
#pragma once

#include <string_view>
#include <vector>

#include "sim/world/program_record.h"
#include "sim/world/trace_line.h"

namespace tally::sim {

// For each file that an error among `shown` names, returns a line for its last removal or renaming
// before that error, and another line if it was made again in between. A log line that `verdict`
// quotes counts as an error. `programs` has one record per node. The oldest line comes first.
std::vector<TraceLine> removal_lines(const std::vector<ProgramRecord>& programs,
                                     const std::vector<TraceLine>& shown, std::string_view verdict);

}  // namespace tally::sim
