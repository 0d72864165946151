// The rules that users judge themselves: in a `check` program, or in a client.
#pragma once

#include <string_view>

#include "sim/programs/jepsen_history.h"
#include "sim/programs/programs.h"

namespace tally::sim {

// Reports a line such as {"broken": "the total changes", "operations": [4, 17], "details": "99"}.
// Returns false for any other line.
bool read_broken_rule(Programs& programs, Who who, std::string_view line, bool is_answer);

// Runs the cluster file's `check`, if it has one, on a machine of its own, and reports what it
// finds.
void run_check(Programs& programs, const HistoryText& history, RunResult& result);

}  // namespace tally::sim
