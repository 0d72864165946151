// ReplicaTurns lets each node serve the final reads from its own data, by taking away the nodes
// that serve instead. The turns come between healing and the final requests. Their absences are
// faults that the file allows, and their reads may fail, so they ask no more of a server than the
// rest of a run does.
#pragma once

#include <cstdint>
#include <memory>
#include <optional>
#include <set>
#include <vector>

#include "sim/programs/machines/programs.h"
#include "sim/programs/models/final_requests.h"

namespace tally::sim {

class ReplicaTurns {
 public:
  struct Turn {
    std::vector<uint32_t> absent;
    std::unique_ptr<FinalRequests> reads;  // they must end before the next turn
  };

  ReplicaTurns(const Programs& programs, const CallHistory& history)
      : programs_(programs), history_(history) {}

  // Returns nullopt when all nodes are read, or no further turn would help.
  std::optional<Turn> next(std::optional<uint32_t> leader);
  // Notes in RunResult::reached whose data these or the final reads have come from.
  void count_read_nodes(RunResult& result) const;

 private:
  class Reads;

  std::vector<uint32_t> choose_absent(std::optional<uint32_t> leader);

  const Programs& programs_;
  const CallHistory& history_;
  size_t turn_count_ = 0;
  std::set<uint32_t> unread_;
  std::set<uint32_t> serving_;  // in the last turn, from their own data
  bool has_service_ = true;     // in the last turn
  std::set<uint32_t> tried_alone_;
};

}  // namespace tally::sim
