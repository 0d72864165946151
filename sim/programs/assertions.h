// Reads the lines with which Antithesis's SDKs report assertions, events and the end of a set-up.
#pragma once

#include <string_view>

#include "sim/programs/programs.h"

namespace tally::sim {

// Counts, traces and judges one line. Returns true if it says that the set-up is complete.
bool read_sdk_line(Programs& programs, Who who, std::string_view line);
// The same for a line of stdout or stderr. Returns false if it has other words for the log.
bool read_printed_assertion(Programs& programs, Who who, std::string_view line);

}  // namespace tally::sim
