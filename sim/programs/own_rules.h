// The rules that users judge themselves: in a `check` program, or in a client.
#pragma once

#include <optional>
#include <string_view>

#include "sim/programs/jepsen_history.h"
#include "sim/programs/programs.h"

namespace tally::sim {

// Reads a line such as {"broken": "the total changes", "operations": [4, 17], "details": "99"}.
// Returns nullopt for any other line.
std::optional<Finding> broken_rule_in(std::string_view line);

// Runs the cluster file's `check`, if it has one, on a machine of its own, and reports what it
// finds.
void run_check(Programs& programs, const HistoryText& history, RunResult& result);

}  // namespace tally::sim
