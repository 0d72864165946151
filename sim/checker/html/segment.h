// Chooses which operations of a history are shown in a picture, because a picture of a whole long
// history would be unreadable. If there is a violation, the picture shows the operations around it.
// Otherwise, it shows the first operations.
#pragma once

#include <cstddef>
#include <string_view>
#include <vector>

#include "sim/checker/checker.h"

namespace tally::sim {

// A history can be too long to show in full. The HTML report therefore shows only a Segment: some
// operations on a single counter, stored as indexes into the history.
struct Segment {
  std::string_view counter;
  std::vector<size_t> shown;  // sorted by invocation
  // The first few hundred operations, in the order in which they took effect according to the
  // checker. Empty if it found no valid order.
  std::vector<size_t> path;
  size_t counter_op_count = 0;  // the number of operations on this counter in the whole history
  bool other_counters = false;  // true if the history has other counters, which are not drawn
};

// Chooses which part of `history` to draw: at most a few hundred operations, all on one counter.
// REQUIRES: `history` outlives the result, because Segment::counter points into it.
Segment choose_segment(const History& history, const CheckResult& result);

}  // namespace tally::sim
