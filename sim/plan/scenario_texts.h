// The scenarios that are compiled into the simulator.
#pragma once

#include <span>
#include <string_view>

namespace tally::sim {

// Returns the contents of all files in scenarios/, sorted by file name. The contents are compiled
// into the program (see CMakeLists.txt), so that the same seed picks the same scenario on every
// computer.
std::span<const std::string_view> scenario_texts();

}  // namespace tally::sim
