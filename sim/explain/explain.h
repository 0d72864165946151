// Explains to people why a run failed, that is, why the nodes violated a rule. The explanation
// shows the events that led to the violation. It begins at the first injected fault that played a
// part, such as a crash. Then it says what should have been guaranteed, and what happened instead.
#pragma once

#include <cstddef>
#include <cstdint>
#include <string>
#include <vector>

#include "sim/world/story.h"
#include "sim/world/world.h"

namespace tally::sim {

// Most checks fail because of one particular event or request. A few instead look at the state at
// the end of the run. Returns true if `oracle` names one of those.
bool checks_final_state(Oracle oracle);

// REQUIRES: `result` contains a violation.
std::vector<InvolvedRequest> involved_requests(const RunResult& result);

// Returns when the violation happened, in nanoseconds. This can be earlier than the time at which
// the simulator noticed it.
// REQUIRES: `result` contains a violation, and `story` is from the same run.
int64_t violation_ns(const RunResult& result, const Story& story);

// The same for a run without a Story: when the violation has shown.
// REQUIRES: `result` contains a violation.
VirtualTime violation_time(const RunResult& result);

// Selects the trace lines that tell people what happened in a run.
//
// If the run ended with a violation, this function returns the lines that led to it. If there are
// more than `line_count_max` such lines, it returns the most important ones (see shortened()).
// If `line_count_max` is 0, it returns all of them.
//
// If there was no violation, this function returns all lines about faults, about changes of
// leadership, and about the check of the nodes at the end of the run, whatever `line_count_max` is.
// REQUIRES: `story` was recorded in the run that ended with `result`.
Outline outline_of(const Subject& subject, const RunResult& result, const Story& story,
                   size_t line_count_max);

// When a run breaks a rule, the user wants to know why. This function returns a report with the
// events that led to the failure, and the rule that was broken. It shows about `line_count_max`
// lines of the trace, or all relevant lines if `line_count_max` is 0 (see outline_of()).
// REQUIRES: `result` contains a violation, and `story` is from the same run.
std::string explain_text(const RunSpec& spec, const RunResult& result, const Story& story,
                         size_t line_count_max);

// Only the lines of the story and the innermost frames of a crash, without a heading or a verdict.
// REQUIRES: as for explain_text().
std::string short_story_text(const RunSpec& spec, const RunResult& result, const Story& story);

}  // namespace tally::sim
