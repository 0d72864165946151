// Prints the lines that were chosen for a story: within 100 columns, with the names that the user
// has given to the nodes, and with their marks.
#pragma once

#include <cstdint>
#include <string>
#include <vector>

#include "sim/explain/explain.h"
#include "sim/plan/plan.h"

namespace tally::sim {

// As to_string(), but a node has the user's name.
std::string name_of(Who who, const NodeNames& names);

// The trace line from which a story learns the name of a host.
TraceLine node_name_line(VirtualTime at, uint32_t host, std::string name);
bool is_node_name_line(const TraceLine& line);
// Such as "n1 is primary, n2 is standby.", because verdicts have only numbers. Empty without names.
std::string node_names_text(const Story& story);

// Unless `wraps`, each of `lines` takes one line of text, as grep needs it.
std::string story_lines_text(const Story& story, const std::vector<TraceLine>& lines, bool wraps);
// The innermost frames of the program that has crashed, or "" if none has.
std::string crash_frames_text(const RunResult& result);

}  // namespace tally::sim
