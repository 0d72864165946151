// Reads the lines with which programs judge themselves: those of Antithesis's SDKs, of clients that
// find a rule broken, and of sanitizers.
#pragma once

#include <string_view>

#include "sim/programs/machines/programs.h"

namespace tally::sim {

// Counts, traces and judges one line. Returns true if it says that the set-up is complete.
bool read_sdk_line(Programs& programs, Who who, std::string_view line);
// The same for a line of stdout or stderr. Returns false if it has other words for the log.
bool read_printed_assertion(Programs& programs, Who who, std::string_view line);

// Reports a line such as {"broken": "the total changes", "operations": [4, 17], "details": "99"}.
// Returns false for any other line.
bool read_broken_rule(Programs& programs, Who who, std::string_view line, bool is_answer);

// Returns the summary of a sanitizer's report that the line has, or "".
std::string sanitizer_report_in(std::string_view line);

}  // namespace tally::sim
