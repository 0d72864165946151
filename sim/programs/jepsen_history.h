// Writes what driven clients have asked and heard as a history of Jepsen.
#pragma once

#include <string>
#include <vector>

#include "sim/programs/finding.h"

namespace tally::sim {

struct HistoryText {
  // One event on each line.
  std::string json;
  std::string edn;
  std::vector<size_t> calls = {};  // for the :index of each event
};

// With `has_keys`, the second word of each request is its :key. Open requests end at `end_ns`.
HistoryText jepsen_history_of(const CallHistory& all, bool has_keys, int64_t end_ns);

}  // namespace tally::sim
