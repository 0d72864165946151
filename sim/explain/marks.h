// Marks the lines of a story in which the violation shows. The terminal and the page print the same
// marks.
#pragma once

#include <set>
#include <vector>

#include "sim/world/run.h"
#include "sim/world/trace_line.h"

namespace tally::sim {

// The log entries that the verdict names.
std::set<LogIndex> entries_named_by(const Violation& violation);

// If several answers contradict each other, the last is the wrong one, and the others are
// contradicted. Returns false if no line is an answer of the violation.
// REQUIRES: `result` contains a violation.
bool mark_answers(const RunResult& result, std::vector<TraceLine>& lines);

// Marks the step in which a checker has found the violation, or the answer that it has given to a
// client within the node's process. Does nothing if the checker has looked back later.
void mark_failed_step(const RunResult& result, std::vector<TraceLine>& lines);

}  // namespace tally::sim
