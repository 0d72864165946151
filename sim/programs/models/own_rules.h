// The rules that users judge themselves: in a `check` program, or in a client.
#pragma once

#include <optional>
#include <string>

#include "sim/programs/models/jepsen_history.h"

namespace tally::sim {

// Reads an object such as {"broken": "the total changes", "operations": [4, 17], "details": "99"}.
// The numbers are indexes in `history`.
std::optional<Finding> broken_rule_of(const Datum& object, const HistoryText& history);
// Reads all that a check program has printed.
Checked read_check_output(const std::string& output, const HistoryText& history);
Finding failed_check(FailureText message);

}  // namespace tally::sim
