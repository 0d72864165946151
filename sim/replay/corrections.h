// Finds the line to write when a scenario is refused.
//
// No table knows the remedy for each refusal. Instead, a few fields of the refused line are changed
// until the scenario's own validation accepts it. So the line keeps what was right, and is valid.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

#include "sim/replay/scenario.h"

namespace tally::sim {

// The first two functions return "" if they have no line to offer, for example because the error is
// in `assignments`.

// REQUIRES: make_run_spec() has refused these arguments, and has blamed `culprit`.
std::string corrected_line(const Subject& subject, const Scenario& scenario, uint64_t seed,
                           const std::vector<std::string>& assignments,
                           const ScenarioPart& culprit);
// For a text that parse_scenario() has refused: an example of the field in which it has stopped.
std::string example_line(std::string_view text);

// Returns the message `error`, and then `line` if there is one.
std::string with_line_to_write(std::string error, std::string_view line);

}  // namespace tally::sim
