// Exports a recorded run in formats that other programs can read. sim/cli/README.md
// describes the programs and the formats.
//
// REQUIRES for all functions: `spec`, `result` and `story` belong to the same run.
#pragma once

#include <string>

#include "sim/world/story.h"
#include "sim/world/world.h"

namespace tally::sim {

// Returns everything that has happened in the run, with one JSON object per line.
std::string json_lines(const RunSpec& spec, const RunResult& result, const Story& story);

// Returns the content of a file for the trace viewer Perfetto, which shows the run on a time axis.
std::string chrome_trace(const RunSpec& spec, const RunResult& result, const Story& story);

// Returns a file for ShiViz, a program that shows which events could have influenced which others.
std::string shiviz_log(const Story& story);

// Returns a sequence diagram in the language of Mermaid. It shows the most important events of the
// run, as chosen by outline_of() (sim/explain/explain.h). If there are too many for a readable
// diagram, some are left out, and a note in the diagram says so.
std::string mermaid_diagram(const RunSpec& spec, const RunResult& result, const Story& story);

}  // namespace tally::sim
