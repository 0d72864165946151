// Chooses the lines for the story of real programs. Their logs mean nothing to the simulator, so it
// prefers the lines that are unlike all that the programs had printed before the first fault.
#pragma once

#include <cstddef>
#include <functional>
#include <string_view>
#include <vector>

#include "sim/explain/explain.h"

namespace tally::sim {

// Returns up to about `count_max` of `lines` in fewer words, or all of them if that is 0. Each
// fault stands before its effects. `is_involved` selects the requests that the violation is about.
// An error that `verdict` quotes is always among the lines. The boot has ended at `ready_at`.
// Without servers it is nullopt, because all that a test does before its first fault matters too.
std::vector<TraceLine> program_story(std::vector<TraceLine> lines,
                                     const std::function<bool(const TraceLine&)>& is_involved,
                                     size_t count_max, const FailureText& verdict = {},
                                     std::optional<VirtualTime> ready_at = VirtualTime(),
                                     std::optional<Who> test = std::nullopt);

// See Subject::outline.
Outline outline_of_programs(const RunResult& result, const Story& story, size_t line_count_max);

}  // namespace tally::sim
