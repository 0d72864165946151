// Chooses which operations of a history are shown in a picture, because a picture of a whole long
// history would be unreadable. If there is a violation, the picture shows the operations around it.
// Otherwise, it shows the first operations.
#pragma once

#include <cstddef>
#include <string_view>
#include <vector>

#include "sim/checker/checker.h"

namespace tally::sim {

// The part of a history that is drawn in the checker's HTML report. All its operations belong to
// one counter, and each is given by its position in the history.
struct Segment {
  std::string_view counter;
  std::vector<size_t> shown;  // sorted by invocation
  // If the checker has found a valid order of the operations, this is the beginning of that order.
  // The drawing of the history connects these operations with a line. Empty if the verdict is not
  // kOk.
  std::vector<size_t> path;
  size_t counter_op_count = 0;  // the number of operations on this counter in the whole history
  bool other_counters = false;  // true if the history has other counters, which are not drawn
};

// Chooses which part of `history` to draw: at most a few hundred operations, all on one counter.
// REQUIRES: `history` outlives the result, because Segment::counter points into it.
Segment choose_segment(const History& history, const CheckResult& result);

}  // namespace tally::sim
