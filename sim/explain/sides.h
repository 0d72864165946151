// Most violations are a contradiction between two moments, such as two commits at one index. The
// earlier moment may be long ago, and need not have led to the later one. This finds those moments,
// so that a story can show them however much it leaves out.
#pragma once

#include <vector>

#include "sim/world/oracles.h"
#include "sim/world/story.h"

namespace tally::sim {

// Returns the moments at which the entries, terms and nodes that `violation` names came about: an
// entry was appended, committed or applied, a vote was cast, or a leader was elected. Each line
// says this in a few words, and belongs to the event in which it happened.
std::vector<TraceLine> sides_of(const Violation& violation, const Story& story);

}  // namespace tally::sim
