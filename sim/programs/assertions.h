// Reads the lines with which Antithesis's SDKs report assertions, events and the end of a set-up.
#pragma once

#include <cstdint>
#include <string_view>

#include "sim/programs/programs.h"

namespace tally::sim {

// Counts, traces and judges one line from the machine with this number. Returns true if it says
// that the set-up is complete.
bool read_sdk_line(Programs& programs, uint32_t number, std::string_view line);

}  // namespace tally::sim
