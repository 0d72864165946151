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

// A request of a client, by which stories find its lines.
struct RequestRecord {
  uint32_t client = 0;
  int64_t invoke_ns = 0;
  std::optional<int64_t> return_ns = {};
  std::string key = {};
  bool is_unanswered_write = false;
};

}  // namespace tally::sim
