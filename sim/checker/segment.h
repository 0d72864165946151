// Chooses which operations of a history are shown in a picture, because a picture of a whole long
// history would be unreadable. If there is a violation, the picture shows the operations around it.
// Otherwise, it shows the first operations.
#pragma once

#include <cstddef>
#include <string_view>
#include <vector>

#include "sim/checker/checker.h"

namespace tally::sim {

// The operations to show in the picture, which all belong to one counter. Each operation is given
// by its position in the history.
struct Segment {
  std::string_view counter;
  std::vector<size_t> shown;  // sorted by invocation
  // The first operations of the linearization, in the order in which they took effect. The picture
  // connects them with a line. Empty if the verdict is not kOk.
  std::vector<size_t> path;
  size_t counter_op_count = 0;  // the number of operations on this counter in the whole history
  bool other_counters = false;  // true if the history has other counters, which are not drawn
};

// Chooses at most a few hundred operations to draw, all on the counter that the verdict is about.
// `history` must outlive the result, because Segment::counter points into it.
Segment choose_segment(const History& history, const CheckResult& result);

}  // namespace tally::sim
