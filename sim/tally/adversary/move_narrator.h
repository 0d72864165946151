// MoveNarrator tells a run of the Raft level in the words of the transcripts in tests/core: each
// move, what the node has made of it, and its log whenever that changes.
#pragma once

#include <string>
#include <vector>

#include "sim/tally/adversary/arena.h"
#include "sim/world/cluster.h"

namespace tally::sim {

class MoveNarrator final : public ArenaWatcher {
 public:
  explicit MoveNarrator(const RunEnv& run)
      : run_(run), states_(static_cast<size_t>(run.spec.params.nodes())) {}

  void on_move(const Move& move, const Flight* flight) override;
  void on_step(const BareNode& node, const Output& output) override;
  // See Adversary::on_own_move.
  void on_own_move(size_t number, const Move& move);
  // Call this after each move.
  void record_states(const Arena& arena, uint32_t frozen);
  void on_healing(const Arena& arena, uint32_t healed, const std::string& trouble);
  void on_end(const Arena& arena);

 private:
  void write(Who who, std::string words, TraceLine::Kind kind);
  void tell_state(const BareNode& node);

  const RunEnv& run_;
  std::vector<size_t> idle_moves_;
  std::vector<size_t> cut_runs_;     // that have ended before their note
  std::vector<std::string> states_;  // as last told
};

// See Subject::outline.
Outline outline_of_moves(const RunResult& result, const Story& story, size_t line_count_max);

}  // namespace tally::sim
