// Fits the lines that have led to a violation on a screen or two. It first folds what repeats, and
// then leaves out what matters least.
#pragma once

#include <cstddef>
#include <cstdint>
#include <vector>

#include "sim/world/trace_line.h"

namespace tally::sim {

struct WeighedLine {
  enum Weight : uint8_t {
    kNamed,    // the violation names its request, entry or term
    kKey,      // such as a fault, an election, a restart or a change of the members
    kDirect,   // a chain of messages leads from it to a named line
    kOrdinary  // it has merely come first on a node
  };

  TraceLine line;
  Weight weight = kOrdinary;
  bool changes_state = false;  // of its node: the role, term, vote, log or commit index
};

// Returns about `line_count_max` lines, with a placeholder for each gap. Named lines and the latest
// key events may exceed that number.
std::vector<TraceLine> shortened(std::vector<WeighedLine> lines, size_t line_count_max);

}  // namespace tally::sim
