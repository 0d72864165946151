// A story shows some things that have no line in the trace: the pieces of a line of output, and the
// removal of a file. A StoryPlace says where they belong among the lines.
#pragma once

#include <cstddef>
#include <cstdint>
#include <vector>

#include "sim/world/event_queue.h"

namespace tally::sim {

struct StoryPlace {
  VirtualTime at{};
  uint64_t event = 0;    // see TraceLine::event
  uint64_t ordinal = 0;  // see TraceLine::ordinal
};

// A system call that has added bytes to a line of output.
struct OutputWrite {
  StoryPlace place;
  size_t end = 0;  // the size of the line afterwards
};
using OutputWrites = std::vector<OutputWrite>;  // oldest first

}  // namespace tally::sim
