// Searches for a linearization: an order of the operations that explains all answers. A state of
// the search is a set of operations that have taken effect (see states.h).
//
// The search advances layer by layer. A layer holds the states in which the same number of
// successful increments have taken effect. This number does not include unanswered increments,
// which are those with an unknown outcome.
//
// Beam search: the search first tries to find a linearization without looking at all states. When a
// layer has more states than the beam width, the search keeps only the most promising ones. It uses
// unanswered increments only where they lead exactly to the value that another operation needs: a
// single increment, several equal ones, or two different ones. There can be very many states that
// differ only in the unanswered increments that they have used, and they are much alike. At first,
// the search therefore keeps only one of them.
//
// Final states: sometimes, a layer has only one state, and the search has tried every possibility
// on the way to it. Then every linearization goes through this state. The search makes the state
// final: it writes down the order of operations that led there, and never backtracks to an earlier
// point.
//
// Backtracking: the beam search gets stuck when it cannot continue from any of the states that it
// has kept. It then returns to a snapshot of an earlier layer, and continues from there with a
// wider beam. If it gets stuck again, it goes back further and uses an even wider beam, until it
// gets past the difficult part. Most parts of a history are easy, so the search pays for a wide
// beam only where it needs one.
//
// Proofs: if the beam search gets stuck although it has tried every possibility since the last
// final state, there is no linearization, and the history is a violation. If it has skipped a
// possibility, getting stuck proves nothing. A linearization that the beam search finds is always
// correct.
//
// Exhaustive search: when the beam search gives up, an exhaustive search continues from the last
// final state. It keeps all states, and tries every unanswered increment at every point. It can
// decide small histories, and can prove violations in which few operations are unanswered.
#include "sim/checker/counters/search.h"

#include <fmt/format.h>

#include <algorithm>

#include "core/text.h"
#include "sim/checker/counters/contradiction.h"
#include "sim/checker/counters/explain.h"
#include "sim/checker/counters/states.h"

namespace tally::sim::checker {
namespace {

// The search explores several orders of the operations at the same time. If every increment got an
// answer, few orders are possible, so it starts with only this many.
constexpr size_t kWidthMinAllAnswered = 8;
// To stay fast, the checker first follows only the most promising orders of the operations, at most
// this many. If they all fail, it tries every order.
constexpr size_t kWidthMax = size_t{1} << 14;
constexpr size_t kSnapshotCountMax = 256;
// Each time that the exhaustive search has processed this many states, it calls
// report_and_compact() to report progress and to free memory.
constexpr size_t kStatesPerReport = 1024;

// The checker first looks for a linearization with a fast, incomplete search, and then, if
// necessary, with an exhaustive one. This says how one of these passes ended:
// - kFound: it found a linearization.
// - kProvenImpossible: it proved that there is none.
// - kGaveUp: the fast search gave up.
// - kOutOfBudget: it reached its limit on work or memory.
enum class PassResult : uint8_t { kFound, kProvenImpossible, kGaveUp, kOutOfBudget };

// Searches for a linearization of one counter's history. Each instance can be used for only one
// call of run().
class Search {
 public:
  // Prepares a search for a linearization of `ops`. If run() finds none, it writes the reason to
  // `why`. Pass null for `why` if no explanation is needed.
  Search(const CounterOps& ops, size_t beam_width, Budget& budget, Explanation* why)
      : input_(ops),
        beam_width_(beam_width),
        width_min_(ops.unanswered.empty() ? std::min(beam_width, kWidthMinAllAnswered)
                                          : beam_width),
        snapshot_distance_(ops.unanswered.empty() ? (beam_width + 1) / 2 : beam_width),
        backtrack_distance_min_(2 * snapshot_distance_),
        budget_(budget),
        why_(why),
        space_(ops, budget) {}

  Answer run(Linearization& order) {
    // ops() contains only the answered operations. If there are none, the history is linearizable,
    // because unanswered operations need not have taken effect.
    if (space_.ops().empty()) return Answer::kOk;
    const size_t order_begin = order.size();
    space_.add_initial_state(final_);
    if (space_.is_out_of_memory()) {
      if (why_ != nullptr) explain_too_large();
      return Answer::kUndecided;
    }
    space_.write_trail(final_.states[0].trail, order);
    forget_trails(final_);
    // We try a fast search first, and fall back to an exhaustive one. The fast search could use up
    // the whole work budget. So set aside a quarter for the fallback.
    const uint64_t rest = budget_.states_left() / 4;
    budget_.set_aside(rest);
    PassResult end = run_beam_search(order);
    space_.set_variant_count_max(StateSpace::kNoLimit);
    budget_.put_back(rest);
    if (end == PassResult::kGaveUp || end == PassResult::kOutOfBudget) {
      end = run_exhaustive_search(order);
    }
    if (end == PassResult::kFound) return Answer::kOk;
    const bool proven = end == PassResult::kProvenImpossible && !space_.is_out_of_memory();
    if (why_ != nullptr) {
      const Linearization valid_prefix(order.begin() + static_cast<ptrdiff_t>(order_begin),
                                       order.end());
      proven ? explain_violation(valid_prefix) : explain_undecided();
    }
    order.resize(order_begin);
    return proven ? Answer::kViolation : Answer::kUndecided;
  }

 private:
  // A saved position of the search. If the search gets stuck, it can go back to this position.
  struct Snapshot {
    Layer layer;
    // The number of steps that the search took to reach this position. Each step applies one
    // successful increment.
    size_t depth;
    // True if the search has taken no shortcuts so far. Only then does a failed search prove that
    // the history is wrong.
    bool is_exhaustive;
  };

  // Frees memory by deleting the steps that led to each state. If you need these steps, call
  // write_trail() first. Afterward, only the states in `layer` may be used.
  void forget_trails(Layer& layer) {
    space_.reset_trails();
    for (State& state : layer.states) state.trail = 0;
  }

  bool spend(uint64_t state_count = 1) { return budget_.spend(state_count); }

  // Suppose that the counter rose by 5, and that a +2 and a +3 never got an answer. The checker may
  // then try both together. This function estimates how many steps it costs to try all such
  // combinations.
  uint64_t combination_cost(const State& state) const {
    constexpr uint64_t kPairsPerState = 256;
    // The checker tries each pending operation with each class of unanswered increments, such as
    // "all +2". Trying kPairsPerState such pairs costs about as much as one step of the search.
    return state.pending_count * space_.class_count() / kPairsPerState;
  }

  // Makes the order of operations found so far permanent, and appends it to `order`. `depth` is the
  // number of search steps taken so far.
  // REQUIRES: the search has ruled out every alternative, so layer_ holds exactly one state.
  void make_final(size_t depth, Linearization& order) {
    space_.copy(layer_, final_);
    if (space_.is_out_of_memory()) return;
    space_.write_trail(layer_.states[0].trail, order);
    forget_trails(final_);
    forget_trails(layer_);
    final_depth_ = depth;
    // The search will never backtrack past this point, so it no longer needs the positions that it
    // saved earlier.
    while (!snapshots_.empty()) drop_last_snapshot();
  }

  // Reports progress, and frees memory if necessary.
  void report_and_compact() {
    budget_.set_finished_op_count(layer_.states[0].next - layer_.states[0].pending_count);
    // The search records which operations led to each of its states. These records are called
    // trails. When they take up too much memory, delete the trails that are no longer needed.
    if (!space_.should_compact_trails()) return;
    std::vector<Layer*> layers = {&layer_, &next_layer_};
    for (Snapshot& snapshot : snapshots_) layers.push_back(&snapshot.layer);
    space_.compact_trails(layers);
  }

  // Checks whether the search has found a linearization. If so, appends it to `order` and returns
  // true.
  bool append_solution_if_found(Linearization& order) const {
    for (const State& state : layer_.states) {
      if (!space_.is_done(state)) continue;
      space_.write_trail(state.trail, order);
      return true;
    }
    return false;
  }

  // There are usually too many orderings of the operations to try them all. This function follows
  // only the most promising ones (a beam search). It is fast, but it may miss a solution.
  PassResult run_beam_search(Linearization& order) {
    space_.copy(final_, layer_);
    size_t depth = 0;
    // The greatest depth at which the search has had to backtrack so far.
    size_t dead_end_depth = 0;
    size_t attempt_count = 0;
    bool is_exhaustive = !space_.has_unanswered();
    for (;;) {
      const size_t doublings = space_.has_unanswered() ? 2 * attempt_count : attempt_count;
      const size_t width = std::min(kWidthMax, width_min_ << doublings);
      space_.set_variant_count_max(size_t{1} << attempt_count);
      if (depth >= last_snapshot_depth() + snapshot_distance_) {
        if (is_exhaustive && layer_.states.size() == 1) {
          make_final(depth, order);
        } else {
          keep_snapshot(depth, is_exhaustive);
        }
      }
      if (space_.is_out_of_memory()) return PassResult::kGaveUp;
      const bool expanded = expand_beam(width, attempt_count > 0);
      if (space_.is_out_of_memory()) return PassResult::kGaveUp;
      if (append_solution_if_found(order)) return PassResult::kFound;
      if (!expanded) return PassResult::kOutOfBudget;
      if (!next_layer_.states.empty()) {
        std::swap(layer_, next_layer_);
        is_exhaustive = is_exhaustive && layer_.states.size() <= width;
        space_.keep_best_states(layer_, width);
        ++depth;
        // At a dead end, the search retries with slower, more thorough settings. Once it gets past
        // that dead end, it no longer needs them. Switch back to the fast settings.
        if (depth > dead_end_depth) attempt_count = 0;
        report_and_compact();
        continue;
      }
      if (is_exhaustive) return PassResult::kProvenImpossible;
      if (width == kWidthMax) return PassResult::kGaveUp;
      // Dead end. Remember how far the search got, then backtrack and try again. Each retry goes
      // back further, and considers more alternatives.
      dead_end_depth = std::max(dead_end_depth, depth);
      space_.learn_from_dead_end(layer_, furthest());
      // Only a wasted unanswered increment can stay unnoticed for a very long time.
      const size_t factor = space_.has_unanswered() ? size_t{1} << attempt_count
                                                    : 1 + attempt_count * (attempt_count + 1) / 2;
      backtrack(backtrack_distance_min_ * factor, &depth, &is_exhaustive);
      ++attempt_count;
    }
  }

  size_t last_snapshot_depth() const {
    return snapshots_.empty() ? final_depth_ : snapshots_.back().depth;
  }

  void keep_snapshot(size_t depth, bool is_exhaustive) {
    if (snapshots_.size() == kSnapshotCountMax) thin_out_snapshots();
    snapshots_.push_back({{}, depth, is_exhaustive});
    space_.copy(layer_, snapshots_.back().layer);
    if (!space_.is_out_of_memory()) return;
    // There was not enough memory for the new snapshot. Drop it, and free some older ones. Having
    // fewer snapshots only makes backtracking slower.
    drop_last_snapshot();
    space_.set_out_of_memory(false);
    thin_out_snapshots();
  }

  // The search saves snapshots of its progress so that it can backtrack. Old snapshots take up
  // memory and are rarely needed. This function deletes every other snapshot in the older half of
  // the list.
  void thin_out_snapshots() {
    if (snapshots_.empty()) return;
    size_t kept = 1;
    for (size_t i = 1; i < snapshots_.size(); ++i) {
      if (i >= snapshots_.size() / 2 || i % 2 == 0) std::swap(snapshots_[kept++], snapshots_[i]);
    }
    while (snapshots_.size() > kept) drop_last_snapshot();
  }

  void drop_last_snapshot() {
    space_.free(snapshots_.back().layer);
    snapshots_.pop_back();
  }

  // Backtracks by at least `distance` steps, to the most recent saved position that is far enough
  // back. Also restores `*depth` and `*is_exhaustive` from that position.
  void backtrack(size_t distance, size_t* depth, bool* is_exhaustive) {
    while (!snapshots_.empty() && snapshots_.back().depth + distance > *depth) {
      drop_last_snapshot();
    }
    // If the search has no saved position left to go back to, it returns to final_, the last
    // position that is known to be correct.
    const bool to_final = snapshots_.empty();
    space_.copy(to_final ? final_ : snapshots_.back().layer, layer_);
    *depth = to_final ? final_depth_ : snapshots_.back().depth;
    *is_exhaustive = to_final ? !space_.has_unanswered() : snapshots_.back().is_exhaustive;
  }

  // Advances the search by one step. Returns false if the work limit is reached.
  // - `width`: how many of the resulting states the caller will keep.
  // - `always_combine`: whether to try applying several unanswered increments at once. That is
  //   slow, so if this is false, the search does it only as a last resort.
  bool expand_beam(size_t width, bool always_combine) {
    next_layer_.clear();
    for (size_t s = 0; s < layer_.states.size(); ++s) {
      if (!spend()) return false;
      space_.expand_completed(layer_, s, next_layer_);
    }
    if (!space_.has_unanswered()) return true;
    const size_t state_count = layer_.states.size();
    // Only the best `width` states will be kept. Compute the cutoff now, so that the loop does not
    // waste time creating worse ones.
    const uint32_t cutoff = used_count_cutoff(next_layer_, width);
    for (size_t s = 0; s < layer_.states.size(); ++s) {
      // layer_ can grow while we iterate over it. Its original `state_count` states have already
      // been expanded above, but the newly appended ones have not. So expand the new ones now.
      if (s >= state_count) space_.expand_completed(layer_, s, next_layer_);
      if (layer_.states[s].used_unanswered_count >= cutoff) continue;
      // Trying combinations of increments is expensive, so count it against the search's work
      // limit. Give up if the limit is reached.
      if (always_combine && !spend(combination_cost(layer_.states[s]))) return false;
      space_.expand_needed_unanswered(layer_, s, always_combine, next_layer_);
    }
    if (!next_layer_.states.empty() || always_combine) return true;
    // The search has found no way to continue. As a last resort, try combinations of unanswered
    // increments. For example, +2 and +3 together could explain why the counter rose by 5.
    for (size_t s = 0; s < layer_.states.size(); ++s) {
      if (!spend(combination_cost(layer_.states[s]))) return false;
      space_.expand_needed_unanswered(layer_, s, true, next_layer_);
    }
    return true;
  }

  // The search keeps only the `width` states that have used the fewest unanswered increments. This
  // function returns the largest number that any kept state has used. For example, three states
  // have used 0, 3 and 5 increments, and `width` is 2. The search keeps the first two, so the
  // result is 3.
  // Returns UINT32_MAX if there are fewer than `width` states.
  uint32_t used_count_cutoff(const Layer& layer, size_t width) {
    if (layer.states.size() < width) return ~uint32_t{0};
    used_unanswered_counts_.clear();
    for (const State& state : layer.states) {
      used_unanswered_counts_.push_back(state.used_unanswered_count);
    }
    const auto last = used_unanswered_counts_.begin() + static_cast<ptrdiff_t>(width - 1);
    std::nth_element(used_unanswered_counts_.begin(), last, used_unanswered_counts_.end());
    return *last;
  }

  // Runs the exhaustive search, which tries every possible next operation at every step.
  PassResult run_exhaustive_search(Linearization& order) {
    while (!snapshots_.empty()) drop_last_snapshot();
    space_.free(layer_);
    space_.free(next_layer_);
    space_.set_out_of_memory(false);
    // To save time, do not start from scratch. Resume from final_, the last search state that is
    // known to be correct.
    space_.copy(final_, layer_);
    forget_trails(layer_);
    size_t depth = final_depth_;
    while (!layer_.states.empty()) {
      next_layer_.clear();
      for (size_t s = 0; s < layer_.states.size(); ++s) {
        if (!spend(1 + space_.take_extra_work()) || space_.is_out_of_memory()) {
          // Before giving up, check whether the very last step has found a solution.
          return append_solution_if_found(order) ? PassResult::kFound : PassResult::kOutOfBudget;
        }
        if (s % kStatesPerReport == 0) report_and_compact();
        if (space_.is_done(layer_.states[s])) {
          space_.write_trail(layer_.states[s].trail, order);
          return PassResult::kFound;
        }
        space_.expand_completed(layer_, s, next_layer_);
        if (space_.has_unanswered()) space_.expand_any_unanswered(layer_, s);
      }
      if (space_.is_out_of_memory()) return PassResult::kOutOfBudget;
      if (next_layer_.states.empty()) return PassResult::kProvenImpossible;
      std::swap(layer_, next_layer_);
      ++depth;
      if (layer_.states.size() == 1) make_final(depth, order);
    }
    return PassResult::kProvenImpossible;
  }

  // Returns the search state that came closest to the end of the history. If the search fails, the
  // error message describes this state.
  const State& furthest() const {
    const State* best = &layer_.states[0];
    for (const State& state : layer_.states) {
      // Pick the state that got furthest through the history. `earliest_return` is the timestamp
      // that it reached.
      if (state.earliest_return > best->earliest_return) best = &state;
    }
    return *best;
  }

  // The operations in `valid_prefix` have already been checked. This function returns a copy of the
  // history without them. The copy starts at the value that the counter had after them.
  CounterOps ops_after_prefix(const Linearization& valid_prefix) const {
    if (valid_prefix.empty()) return input_;
    Linearization done = valid_prefix;
    std::sort(done.begin(), done.end());
    const auto is_done = [&](const auto& op) {
      return std::binary_search(done.begin(), done.end(), op.index);
    };
    CounterOps rest = input_;
    rest.initial = final_.states[0].value;
    std::erase_if(rest.completed, is_done);
    std::erase_if(rest.rejected, is_done);
    std::erase_if(rest.unanswered, is_done);
    return rest;
  }

  // Returns a few operations that contradict each other, to show the user why the history is wrong.
  // Returns an empty list if none are found.
  std::vector<uint32_t> find_contradiction_after(const Linearization& valid_prefix) const {
    // Ignore the operations in `valid_prefix`, because the search has already found a valid order
    // for them.
    const CounterOps rest = ops_after_prefix(valid_prefix);
    const State& state = furthest();
    int64_t open_until = state.earliest_return;
    for (size_t i = 0; i < state.pending_count; ++i) {
      const uint32_t p = layer_.pending[state.pending_begin + i];
      open_until = std::max(open_until, space_.ops()[p].ret);
    }
    // Look for operations that contradict each other. They are probably near the time at which the
    // search got stuck, so first consider only the operations up to that time. If no contradiction
    // turns up, extend the time range.
    for (const int64_t time : {state.earliest_return, open_until, kTimeMax}) {
      const std::vector<uint32_t> found = find_contradiction(rest, time, beam_width_);
      if (!found.empty()) return found;
    }
    return {};
  }

  // Writes a message to why_ that explains why the history is not linearizable. `valid_prefix`
  // lists the first operations, which have passed the check.
  void explain_violation(const Linearization& valid_prefix) {
    why_->text = fmt::format("Counter {}:", quoted(input_.name));
    if (!valid_prefix.empty()) {
      why_->text += fmt::format(
          " Up to time {}, the answers are consistent, and every valid order leads to the value "
          "{}. After that,",
          final_.states[0].earliest_return, final_.states[0].value);
    }
    // The operations in `valid_prefix` have passed the check, so look for the cause of the
    // violation only among the later ones.
    const std::vector<uint32_t> found = find_contradiction_after(valid_prefix);
    if (found.empty()) return explain_where_stuck(!valid_prefix.empty());
    why_->contradictory = valid_prefix.empty();
    for (const uint32_t index : found) why_->blame(index);
    why_->text += fmt::format(" {} {} in any order of the operations, whatever the others did.",
                              describe_list(*input_.history, found),
                              found.size() == 1 ? "cannot be correct" : "cannot all be correct");
  }

  // Explains a violation by saying where the search got stuck. This is the fallback for when the
  // checker cannot name a few operations that contradict each other.
  void explain_where_stuck(bool in_the_middle) {
    const State& state = furthest();
    const std::vector<SearchOp>& ops = space_.ops();
    const uint32_t* pending = layer_.pending.data() + state.pending_begin;
    std::vector<uint32_t> open(pending, pending + state.pending_count);
    std::sort(open.begin(), open.end(), [&](uint32_t a, uint32_t b) {
      return ops[a].ret != ops[b].ret ? ops[a].ret < ops[b].ret : a < b;
    });
    for (uint32_t& p : open) {
      p = ops[p].index;
      why_->blame(p);
    }
    const History& history = *input_.history;
    const std::vector<uint32_t> others(open.begin() + 1, open.end());
    why_->text += fmt::format(
        " {} order of its operations gets stuck by time {}. In the order that gets furthest, the "
        "value is {} when {} must take effect{}.",
        in_the_middle ? "every" : "Every", state.earliest_return, state.value,
        describe(history[open[0]]),
        others.empty() ? "" : "; also in progress at that time: " + describe_list(history, others));
  }

  // Explains why the verdict is "undecided": the budget ran out before the search could take its
  // first step.
  void explain_too_large() {
    const uint32_t first = space_.ops()[0].index;
    why_->blame(first);
    why_->text = fmt::format(
        "Counter {}: undecided, because {}. It stopped at the very first operation, {}.",
        quoted(input_.name), budget_.describe_limit_reached(), describe((*input_.history)[first]));
  }

  void explain_undecided() {
    if (layer_.states.empty()) return explain_too_large();
    const State& state = furthest();
    for (size_t i = 0; i < state.pending_count; ++i) {
      why_->blame(space_.ops()[layer_.pending[state.pending_begin + i]].index);
    }
    why_->text = fmt::format(
        "Counter {}: undecided, because {}. It stopped around time {}, with {} in progress and {}.",
        quoted(input_.name), budget_.describe_limit_reached(), state.earliest_return,
        counted(state.pending_count, "operation"), counted(layer_.states.size(), "possible state"));
  }

  const CounterOps& input_;
  const size_t beam_width_;
  const size_t width_min_;
  // The search saves a snapshot of its progress once every this many steps. At a dead end, it can
  // then go back to a snapshot instead of starting over.
  const size_t snapshot_distance_;
  // At a dead end, the search goes back at least this many steps and tries again. If it gets stuck
  // there again, it goes back further.
  const size_t backtrack_distance_min_;
  Budget& budget_;
  Explanation* why_;
  StateSpace space_;
  // The last point at which the search had only one possibility left. There is nothing else to try
  // before this point, so backtracking stops here.
  Layer final_;
  size_t final_depth_ = 0;
  Layer layer_;
  Layer next_layer_;
  std::vector<Snapshot> snapshots_;  // sorted by depth
  std::vector<uint32_t> used_unanswered_counts_;
};

}  // namespace

Answer solve_search(const CounterOps& ops, size_t beam_width, Budget& budget, Linearization& order,
                    Explanation& why) {
  return Search(ops, beam_width, budget, &why).run(order);
}

Answer decide_by_search(const CounterOps& ops, size_t beam_width, Budget& budget) {
  Linearization unused;
  return Search(ops, beam_width, budget, nullptr).run(unused);
}

}  // namespace tally::sim::checker
