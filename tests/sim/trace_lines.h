// Makes lines of a trace for tests.
#pragma once

#include "sim/world/trace_line.h"

namespace tally::sim {

inline TraceLine told(uint64_t event, Who who, std::string words,
                      TraceLine::Kind kind = TraceLine::kPlain, VirtualTime at = {}) {
  return {.at = at, .who = who, .words = std::move(words), .kind = kind, .event = event};
}

inline TraceLine printed(uint64_t event, uint64_t node, std::string words) {
  return told(event, Who::node(node), std::move(words), TraceLine::kLog);
}

}  // namespace tally::sim
