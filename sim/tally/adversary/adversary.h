// Adversary turns the moves of a plan into single moves for the arena. It gives roles their nodes,
// and chooses the steps of RUN.
//
// After the plan, it heals some quorum, loses all messages in flight, and lets these nodes run.
// They must elect a leader and finish all that was begun. No new write comes, because a write often
// hides a step that a node has forgotten. The links may stay slow, and the other nodes may then
// keep running, and crash whenever they are about to lead.
#pragma once

#include <array>
#include <cstdint>
#include <functional>
#include <optional>
#include <string>
#include <vector>

#include "sim/tally/adversary/arena.h"
#include "sim/world/run.h"

namespace tally::sim {

inline constexpr int64_t kRaftLevelNodesMax = 5;

class Adversary {
 public:
  Adversary(const RunSpec& spec, Arena& arena, RaftLemmas& lemmas)
      : spec_(spec), arena_(arena), lemmas_(lemmas), played_as_(spec.moves.size(), -1) {}

  // Returns the next move for the arena, or null if the run is over.
  const Move* next();
  bool is_healing() const { return healed_ != 0; }
  // Bit i - 1 stands for node i.
  uint32_t healed() const { return healed_; }
  // What the nodes must put up with after healing, beyond silent peers, as words. May be empty.
  std::string lasting_trouble() const;
  uint32_t frozen() const { return is_healing() && !others_crash_as_ ? ~healed_ : 0; }
  bool is_excused() const { return is_excused_; }
  // Called for each move of the plan that the arena never sees: for those that say what RUN may do,
  // for those that have no effect, and for a RUN that misses its note. `number` counts from 1.
  std::function<void(size_t number, const Move& move)> on_own_move = nullptr;

 private:
  template <class Value>
  struct ByNode {
    Value& operator[](int64_t id) { return values[static_cast<size_t>(id)]; }
    const Value& operator[](int64_t id) const { return values[static_cast<size_t>(id)]; }
    std::array<Value, kRaftLevelNodesMax + 1> values;
  };

  bool take(const Move& planned);
  int64_t node_of(const Move& planned) const;
  void choose_members();
  void restrict(const Move& planned, int64_t node);
  bool choose_step();
  void choose_message(size_t position);
  bool is_awake(int64_t id) const { return arena_.node(id).is_up() && !is_paused_[id]; }
  uint64_t pick(uint64_t bound);
  bool chance(uint64_t percent) { return percent > 0 && pick(100) < percent; }

  // ---- adversary_healing.cpp
  void heal();
  bool is_healed(int64_t id) const { return (healed_ >> (id - 1) & 1) != 0; }
  bool choose_healing_step();
  void wait_for_next_arrival();
  bool has_recovered(const Raft& leader) const;
  void report_no_recovery();

  const RunSpec& spec_;
  Arena& arena_;
  RaftLemmas& lemmas_;
  Move move_;
  size_t position_ = 0;  // of the next move in the plan
  // The number that the arena has for each move of the plan, or -1.
  std::vector<int64_t> played_as_;
  std::vector<size_t> ready_;  // the messages that may arrive now

  // What RUN may do. A link is open unless it has HOLD, CUT or CUT_LARGE.
  ByNode<ByNode<Move::Kind>> links_ = {};
  ByNode<bool> is_paused_ = {};
  ByNode<bool> holds_syncs_ = {};

  struct Run {
    int64_t steps_left = 0;
    std::optional<NoteKind> until = {};
    uint64_t count_before = 0;  // of that note
    uint64_t seed = 0;
    uint64_t draw_count = 0;
    // How often a message overtakes others, shares a step with the next input, or stays in flight.
    uint64_t reorder_percent = 0;
    uint64_t batch_percent = 0;
    uint64_t copy_percent = 0;
  } run_;

  uint32_t healed_ = 0;
  VirtualTime healed_at_{};
  Duration latency_{};  // of every message
  // The role in which a node that is not healed crashes. Without one, these nodes are silent.
  std::optional<Raft::Role> others_crash_as_;
  bool is_excused_ = false;
};

}  // namespace tally::sim
