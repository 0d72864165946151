// Explains to people why a run failed. The explanation shows the events that led to the violation,
// beginning with the first fault among them. Then it says what should have been guaranteed, and
// what happened instead.
#pragma once

#include <cstddef>
#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

#include "core/client/history.h"
#include "sim/world/story.h"
#include "sim/world/world.h"

namespace tally::sim {

// Returns a sentence for users that says what the check `oracle` guarantees. For example, the text
// for "leader append-only" is "a leader never replaces an entry of its log".
std::string_view promise_of(const std::string& oracle);

// Returns the time at which the violation in `result` happened, in nanoseconds. This is usually the
// end of the run, because a run stops at its first violation. Two kinds of violations are found
// only afterwards, and get an earlier time:
// - Wrong answers to clients: the time when the last of the affected requests ended.
// - A wrong log entry: the time when the entry was first committed.
// REQUIRES: `result` contains a violation, and `story` was recorded in the same run.
int64_t violation_ns(const RunResult& result, const Story& story);

// The trace lines that tell how a run went, or how it led to a violation.
struct Outline {
  // The trace lines that were selected for the outline, oldest first. Omitted lines may be replaced
  // by a placeholder such as "... 12 lines in between". A placeholder can be recognised by its
  // empty field Line::who.
  std::vector<Story::Line> lines;
  // How many trace lines describe the events that led to the violation. `lines` may contain only
  // some of them. 0 if there was no violation.
  size_t past_count = 0;
  // The number of trace lines that led to the violation, counted from the first fault. Of the
  // earlier lines, only those about the last election or about requests involved in the violation
  // are counted. 0 if there was no violation.
  size_t relevant_count = 0;
};

// Selects the trace lines that tell people what happened in a run.
//
// If the run ended with a violation, this function returns the lines that led to it. If there are
// more than `line_count_max` such lines, it returns only the last of them and the most important
// earlier ones. If `line_count_max` is 0, it returns all of them.
//
// If there was no violation, this function returns all lines about faults, about changes of
// leadership, and about the check of the nodes at the end of the run, whatever `line_count_max` is.
// REQUIRES: `story` was recorded in the run that ended with `result`.
Outline outline_of(const RunResult& result, const Story& story, size_t line_count_max);

// Returns a text that explains the violation in `result`. It includes the trace lines that led to
// the violation, shortened to about `line_count_max` lines (see outline_of()).
// REQUIRES: `result` contains a violation, and `story` was recorded in the same run.
std::string explain_text(const RunSpec& spec, const RunResult& result, const Story& story,
                         size_t line_count_max);

// Makes a message of the linearizability checker easier to read: returns `reason` with its
// operations described as in the trace, with client numbers and times in milliseconds. `culprits`
// lists these operations, as positions in `history`.
std::string in_words(std::string reason, const History& history,
                     const std::vector<size_t>& culprits);

}  // namespace tally::sim
