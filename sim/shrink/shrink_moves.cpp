#include "sim/shrink/shrink_moves.h"

#include <algorithm>
#include <numeric>
#include <vector>

#include "sim/plan/plan.h"
#include "sim/replay/scenario.h"
#include "sim/shrink/shrink_list.h"

namespace tally::sim {
namespace {

// Returns the moves at these positions. A move goes with the one that has sent its message.
std::vector<Move> moves_at(const std::vector<Move>& all, const std::vector<size_t>& positions) {
  std::vector<Move> kept;
  std::vector<int64_t> new_numbers(all.size());
  for (const size_t position : positions) {
    Move move = all[position];
    if (move.has_sent_in()) {
      const auto sender = static_cast<size_t>(move.sent_in() - 1);
      if (sender >= position || new_numbers[sender] == 0) continue;
      move.set_sent_in(new_numbers[sender]);
    }
    kept.push_back(std::move(move));
    new_numbers[position] = std::ssize(kept);
  }
  return kept;
}

class MoveShrinker {
 public:
  explicit MoveShrinker(Shrinker& shrinker) : shrinker_(shrinker) {}

  void run() {
    find_shorter_run();
    reduce();
    write_out();
    reduce();
  }

 private:
  void reduce() {
    for (bool has_changed = true; has_changed && !shrinker_.is_out_of_time();) {
      has_changed = remove_moves();
      has_changed |= simplify_moves();
      has_changed |= simplify_params();
      has_changed = has_changed || remove_windows();
    }
  }

  // Runs are so cheap that another seed with the same failure is the quickest way to lose most
  // moves.
  void find_shorter_run() {
    constexpr uint64_t kSeedCount = 3000;
    shrinker_.step = "other seeds";
    if (std::ranges::count(best_.moves, Move::RUN, &Move::kind) == 0) return;
    Scenario random = swarm_scenario();
    random.mutable_params()->set_level(Params::RAFT);
    for (uint64_t seed = 1; seed <= kSeedCount && !shrinker_.is_out_of_time(); ++seed) {
      RunSpec other;
      make_run_spec(best_.subject, random, seed, {}, other);
      const uint64_t event_count = shrinker_.best_result().event_count;
      if (other.moves.size() > event_count) other.moves.resize(event_count);
      const std::optional<RunResult> result = shrinker_.try_out(other);
      if (result && shrinker_.fails_alike(*result) && result->event_count < event_count) {
        shrinker_.accept(other);
      }
    }
  }

  bool remove_moves() {
    shrinker_.step = "remove moves";
    const std::vector<Move> all = best_.moves;
    std::vector<size_t> positions(all.size());
    std::iota(positions.begin(), positions.end(), 0);
    const auto fails = [&](const std::vector<size_t>& kept) {
      return shrinker_.accept_change([&](RunSpec& spec) { spec.moves = moves_at(all, kept); });
    };
    reduce_list(positions, fails);
    return best_.moves.size() < all.size();
  }

  // An election or a round of appends can only go as a whole, wherever it begins.
  bool remove_windows() {
    constexpr size_t kWidthMax = 16;
    shrinker_.step = "remove groups of moves";
    const size_t count_before = best_.moves.size();
    for (size_t width = kWidthMax; width > 1 && !shrinker_.is_out_of_time(); --width) {
      for (size_t first = 0; first + width <= best_.moves.size();) {
        std::vector<size_t> kept;
        for (size_t i = 0; i < best_.moves.size(); ++i) {
          if (i < first || i >= first + width) kept.push_back(i);
        }
        if (!shrinker_.accept_change(
                [&](RunSpec& spec) { spec.moves = moves_at(spec.moves, kept); })) {
          ++first;
        }
      }
    }
    return best_.moves.size() < count_before;
  }

  void write_out() {
    shrinker_.step = "single steps";
    const RunRecord record = shrinker_.record_best();
    shrinker_.accept_change(
        [&](RunSpec& spec) { spec.moves.assign(record.move().begin(), record.move().end()); });
  }

  // Without `sent_in`, a move no longer needs the one that has first sent such a message.
  bool simplify_moves() {
    shrinker_.step = "simplify moves";
    constexpr void (*kChanges[])(Move&) = {[](Move& move) { move.clear_batched(); },
                                           [](Move& move) { move.clear_pick(); },
                                           [](Move& move) { move.clear_count(); },
                                           [](Move& move) { move.clear_until(); },
                                           [](Move& move) {
                                             if (move.count() > 1) move.set_count(move.count() / 2);
                                           },
                                           [](Move& move) { move.clear_sent_in(); },
                                           [](Move& move) {
                                             if (move.kind() == Move::DELIVER_COPY)
                                               move.set_kind(Move::DELIVER);
                                             if (move.kind() == Move::START_OLD)
                                               move.set_kind(Move::START);
                                           }};
    bool has_changed = false;
    for (size_t i = 0; i < best_.moves.size(); ++i) {
      for (const auto change : kChanges) {
        Move move = best_.moves[i];
        change(move);
        if (move.SerializeAsString() == best_.moves[i].SerializeAsString()) continue;
        has_changed |= shrinker_.accept_change([&](RunSpec& spec) { spec.moves[i] = move; });
      }
    }
    return has_changed;
  }

  bool simplify_params() {
    shrinker_.step = "simplify parameters";
    const Params calm = best_.subject.planner->calm();
    const Params::Raft& usual = calm.raft();
    const auto raft = [](RunSpec& spec) { return spec.params.mutable_raft(); };
    const std::vector<Shrinker::Change> changes = {
        [](RunSpec& spec) {
          spec.params.set_nodes(std::max<int64_t>(spec.params.nodes() - 1, 1));
          spec.params.set_spares(std::max<int64_t>(spec.params.spares() - 1, 0));
          spec.healed = all_nodes(spec.params);
        },
        [](RunSpec& spec) { spec.healed = all_nodes(spec.params); },
        [&](RunSpec& spec) { raft(spec)->set_heartbeat_ms(usual.heartbeat_ms()); },
        [&](RunSpec& spec) { raft(spec)->set_append_entries(usual.append_entries()); },
        [&](RunSpec& spec) { raft(spec)->set_append_bytes(usual.append_bytes()); },
        [&](RunSpec& spec) { raft(spec)->set_inflight_appends(usual.inflight_appends()); },
        [&](RunSpec& spec) { raft(spec)->set_deferral_us(usual.deferral_us()); },
        [&](RunSpec& spec) { raft(spec)->set_lease_ms(usual.lease_ms()); },
        [&](RunSpec& spec) { raft(spec)->set_snapshot_piece_bytes(usual.snapshot_piece_bytes()); },
        [&](RunSpec& spec) { *spec.params.mutable_network() = calm.network(); }};
    return shrinker_.accept_first(changes).has_value();
  }

  Shrinker& shrinker_;
  const RunSpec& best_ = shrinker_.best();
};

}  // namespace

void shrink_moves(Shrinker& shrinker) { MoveShrinker(shrinker).run(); }

}  // namespace tally::sim
