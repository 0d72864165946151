// - `tallysim explain` says in words which events made a simulated run fail.
// - `tallysim report` creates a web page about one run, or exports it for other programs.
#pragma once

#include <string>

#include "sim/cli/runner/run.h"

namespace tally::tools {

// Implements `tallysim explain`: repeats a run, and prints the events that led to its failure. Set
// `all` to print long output in full. Returns the exit code, which is 1 if the run finds a bug,
// whether or not the scenario file expects this bug.
int explain_command(const SubjectChoice& choice, const RunOptions& options, bool all);

// Repeats a run, and writes what has happened into the file `out`. `format` is "html" for a web
// page, or one of the formats in sim/report/export.h: "jsonl", "chrome", "shiviz" or "mermaid".
// Returns 0 if the file was written, even if there was a violation.
int report_command(const SubjectChoice& choice, const RunOptions& options,
                   const std::string& format, const std::string& out);

}  // namespace tally::tools
