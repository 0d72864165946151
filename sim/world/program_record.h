// What a real program has done in a run, beyond the lines of the trace. Stories and reports use it.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "sim/world/event_queue.h"

namespace tally::sim {

struct ProgramRecord {
  // One thing that a power loss has taken.
  struct Loss {
    VirtualTime at;
    std::vector<std::string> paths;  // a rename has two
    std::string text;                // of its line in the trace
    // When a program last tried to open one of the paths for reading, after the loss.
    std::optional<VirtualTime> read_at = {};
  };
  // The bytes that were sent to one other node, in the millisecond from `at` on.
  struct Traffic {
    VirtualTime at;
    uint32_t to = 0;  // the number of the host
    uint64_t bytes = 0;
  };

  std::vector<Loss> losses;
  std::vector<Traffic> traffic;  // oldest first
};

}  // namespace tally::sim
