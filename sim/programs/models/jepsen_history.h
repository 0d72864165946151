// Writes what driven clients have asked and heard as a history of Jepsen, and reads that of others.
#pragma once

#include <string>
#include <string_view>
#include <vector>

#include "sim/programs/findings/finding.h"
#include "sim/programs/models/model.h"
#include "sim/world/steps/work.h"

namespace tally::sim {

struct HistoryText {
  // One event on each line.
  std::string json;
  std::string edn;
  std::vector<size_t> calls = {};  // for the :index of each event
};

// Open requests end at `end_ns`.
HistoryText jepsen_history_of(const CallHistory& all, const ClusterModel& model, int64_t end_ns);

// Counts how the operations in lines of EDN or JSON have ended, by their :f.
void count_operations(std::string_view lines, AttemptsByName& counts);

}  // namespace tally::sim
