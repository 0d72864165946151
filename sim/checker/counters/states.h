// The states and state transitions of the search for a linearization, which is an order of the
// operations that explains all answers. The search handles counters that are both incremented and
// decremented.
//
// A state is a set of operations that have taken effect. The value of the counter depends only on
// this set, so different orders of the same operations lead to the same state.
//
// This set can be large, so a state stores it in a compact form. All operations are sorted by
// invocation. An operation is enabled once every operation that returned before its invocation has
// taken effect, and only enabled operations can take effect next. A state stores the first
// operation that is not enabled yet (`next`), and the enabled operations that have not taken effect
// yet (`pending`). All other operations before `next` have taken effect.
//
// An increment with an unknown outcome is called unanswered. It has no return time, so it can take
// effect at any time after its invocation, or never. Unanswered increments with equal deltas and
// equal bounds are interchangeable, and form a class. The search uses the increments of a class in
// the order of their invocation, so a state only stores how many of them have taken effect.
//
// Three rules reduce the number of states without changing the verdict:
// - A read (get) takes effect as soon as it is enabled and the counter has the value that it
//   returned. In the same way, a rejected increment takes effect as soon as the current value
//   explains the rejection. This loses no solution: neither of them changes the value, and if they
//   take effect early, other operations can only be enabled earlier.
// - If several enabled increments change the counter from the same value to the same new value, the
//   search tries only the one that returned first. Suppose that a valid order begins with another
//   one of these increments. This order is still valid if the two increments change places.
// - A state is dropped if another state has the same value, `next` and `pending`, and has not used
//   more unanswered increments of any class. Everything that can follow the dropped state can also
//   follow the other state.
#pragma once

#include <cstdint>
#include <utility>
#include <vector>

#include "sim/checker/counters/ranking.h"
#include "sim/checker/orders/budget.h"
#include "sim/checker/orders/model.h"

namespace tally::sim::checker {

// An operation whose outcome is known, because the server answered it. It is a get, a successful
// increment, or an increment that the server rejected.
struct SearchOp {
  enum class Kind : uint8_t { kIncrement, kGet, kRejected };

  // The counter's value before and after the operation. For a rejected increment, these fields
  // instead hold the range of values at which it would have succeeded.
  int64_t pre;
  int64_t post;
  int64_t invoke;
  int64_t ret;
  uint32_t index;  // position in the history
  Kind kind;

  // Returns true if this operation's answer fits the counter value `value`, and the operation
  // changes nothing. That is the case for:
  // - a get that returned `value`
  // - a rejected increment that would have taken `value` out of bounds
  bool observes(int64_t value) const {
    if (kind == Kind::kGet) return pre == value;
    return kind == Kind::kRejected && (value < pre || value > post);
  }
};

// If an increment gets no answer, nobody knows whether it took effect. This struct groups such
// increments that have the same delta and bounds.
struct UnansweredClass {
  int64_t delta;
  int64_t lower;
  int64_t upper;
  // Both vectors are sorted by invocation time. All these increments add the same amount and have
  // the same bounds. So the checker can assume that the oldest take effect first, and only has to
  // count them.
  std::vector<int64_t> invokes;   // the invocation time of each increment
  std::vector<uint32_t> indexes;  // the position of each increment in the history

  // Returns true if adding `delta` to `value` gives a result from `lower` to `upper`.
  bool can_succeed_at(int64_t value) const {
    const __int128 sum = __int128{value} + delta;
    return lower <= sum && sum <= upper;
  }
};

// A state of the search: the operations that have taken effect so far, and the resulting value of
// the counter.
//
// Each state also has two lists:
// - Pending: the operations that are not waiting for any earlier operation, and so may come next.
// - Candidates: the pending increments that start from the counter's current value. For example, an
//   increment from 5 to 7 is a candidate if the counter is 5.
//
// The lists of many states are stored together in the vectors Layer::pending and Layer::candidates.
// The `_begin` and `_count` fields say which part of each vector belongs to this state.
struct State {
  int64_t value = 0;
  // The earliest return time among the operations that still have to be executed. An operation that
  // started after this time cannot come next.
  int64_t earliest_return = 0;
  // The sum of the return times of the successful increments that were applied so far, scaled down
  // so that it cannot overflow. The search prefers a low sum, which means that the oldest
  // increments were applied first. An old increment should not be put off, because many later
  // operations have to wait for it. Each time is moved a quarter of the way to the invocation,
  // because a slow increment has probably taken effect long before its return.
  uint64_t return_time_sum = 0;
  // The search looks at the operations in order of start time. This is the index of the first one
  // that it has not considered yet.
  uint32_t next = 0;
  uint32_t used_unanswered_count =
      0;  // how many increments with an unknown outcome have taken effect
  // Identifies the sequence of operations that led to this state. It is an index into
  // StateSpace::trails_, where these sequences are stored.
  uint32_t trail = 0;
  uint32_t pending_count = 0;
  uint32_t candidate_count = 0;
  size_t pending_begin = 0;    // position in Layer::pending
  size_t candidate_begin = 0;  // position in Layer::candidates
};

// One level of a breadth-first search for a valid order of the operations. Layer N holds the states
// that have applied N successful increments. For example, if increments A and B ran concurrently,
// layer 1 may hold one state that has applied A, and another that has applied B.
struct Layer {
  // No state is stored twice, even if several orders of the operations lead to it.
  std::vector<State> states;
  // Each state lists the operations that the search may apply next, as indexes into
  // StateSpace::ops(). This vector stores all these lists back to back, to avoid one allocation per
  // state.
  std::vector<uint32_t> pending;
  // A candidate is a pending increment that the search may try next. Each state has a list of
  // candidates, and this vector stores all these lists back to back. Each element is an index into
  // the state's own list in `pending`: for example, 0 means the state's first pending operation.
  std::vector<uint32_t> candidates;
  // For each element of `states`, how many unanswered increments it has applied. Each state has one
  // row of counts, with one count for each kind of increment, such as "add 10".
  std::vector<uint32_t> used;
  // A hash table for finding duplicates among `states`, once there are too many to compare one by
  // one. Each slot holds a position in `states` plus 1, or 0 if it is free.
  std::vector<uint32_t> slots;

  void clear();
};

// The checker searches for an order of the operations that explains all answers. This class
// provides the starting state of that search, and computes the successors of each state.
class StateSpace {
 public:
  // Prepares a search for a valid order of the operations in `ops`. The memory that the search
  // needs counts against the limit in `budget`.
  // REQUIRES: `budget` outlives this object.
  StateSpace(const CounterOps& ops, Budget& budget);

  const std::vector<SearchOp>& ops() const { return ops_; }
  bool has_unanswered() const { return !classes_.empty(); }
  // Increments that got no answer are grouped into classes of identical requests, such as "add 2,
  // but do not exceed 10". Returns the number of classes.
  size_t class_count() const { return classes_.size(); }

  // Returns true if the search ran out of memory. It may then have missed a solution, so it must
  // not report a violation.
  bool is_out_of_memory() const { return out_of_memory_; }
  void set_out_of_memory(bool full) { out_of_memory_ = full; }
  // The search may take only a limited number of steps, and slow work (such as comparing long
  // lists) counts as extra steps. Returns the number of extra steps since the last call.
  uint64_t take_extra_work();

  // Pass this to set_variant_count_max() to remove the limit. An exhaustive search needs this,
  // because any limit could make it miss a solution.
  static constexpr size_t kNoLimit = ~size_t{0};
  // If the counter rose by 5, the cause could be +5, or +2 and +3, and so on. This sets how many
  // such alternatives the search tries. Fewer is faster, but may miss a solution.
  void set_variant_count_max(size_t count) { variant_count_max_ = count; }

  // Starts a new search: clears `layer`, and then adds the initial state to it.
  void add_initial_state(Layer& layer);
  // Returns true if every operation that got an answer has been applied in `state`. The search is
  // then finished: it has found an order of the operations that explains all answers.
  bool is_done(const State& state) const {
    return state.next == ops_.size() && state.pending_count == 0;
  }

  // Tries each successful increment that could take effect next in the state layer.states[s]. For
  // each of them, it adds the resulting state to `next`.
  void expand_completed(const Layer& layer, size_t s, Layer& next);
  // Adds to `layer` every state that can be reached from layer.states[s] by applying one timed-out
  // increment. Such an increment may have taken effect, although its client got no answer.
  void expand_any_unanswered(Layer& layer, size_t s);
  // Assumes that an increment with an unknown outcome took effect, but only where this explains the
  // answer to another operation. For example, suppose that the counter is 3 in state `s`, and that
  // one of the operations that can take effect next is a get that read 5. If there is an increment
  // by 2 with an unknown outcome, this function lets the increment and then the get take effect. If
  // the explained operation is itself an increment, the resulting state is added to `next`. If it
  // is a get, the state is added to `layer`. If `allow_combinations` is true, the function also
  // tries to reach the value with several equal increments, or with two different ones.
  void expand_needed_unanswered(Layer& layer, size_t s, bool allow_combinations, Layer& next);
  // Keeps only the `width` most promising search states in `layer`, and drops all others.
  void keep_best_states(Layer& layer, size_t width);
  // `state` is a dead end. From now on, prefers states in which its most urgent operation is done.
  void learn_from_dead_end(const Layer& layer, const State& state);

  // Makes `to` a copy of `from`. If there is not enough memory, `to` stays unchanged, and
  // is_out_of_memory() returns true from then on.
  void copy(const Layer& from, Layer& to);
  // Frees the memory of the layer and leaves it empty.
  void free(Layer& layer);

  // A trail is the sequence of operations that led to a search state. This function appends the
  // trail with the ID `trail` to `order`.
  void write_trail(uint32_t trail, Linearization& order) const;
  // A trail records how the search reached a state. This function deletes all trails. Existing
  // states still refer to them, so the caller must set each State::trail to 0.
  void reset_trails();
  // Returns true if the recorded search paths (trails) use so much memory that the caller should
  // clean them up with compact_trails().
  bool should_compact_trails() const {
    return trails_.size() + trail_ops_.size() > trail_compact_threshold_;
  }
  // Frees memory. For each state, the search stores a trail: the list of operations that led to
  // that state. This function keeps the trails of the states in `layers`, and deletes all others.
  void compact_trails(const std::vector<Layer*>& layers);

 private:
  // The sequence of operations that led to a state. To save memory, a trail stores only what it
  // adds to an earlier trail: "A, B, C" is stored as a link to "A, B", plus C.
  struct Trail {
    // The position of the earlier trail in trails_.
    uint32_t parent;
    // This struct holds a list of operations. The list is stored in the shared vector trail_ops_,
    // from index `begin` up to, but not including, `end`.
    uint32_t begin;
    uint32_t end;
  };

  // Timed-out increments that together explain a change of the counter. For example, +1 and +5
  // explain a change from 3 to 9.
  struct Batch {
    // The batch begins with `first_count` identical increments from classes_[first_class].
    size_t first_class;
    uint32_t first_count;
    // If the batch has two different increments, such as +1 and +5, this is the kind of the second
    // one (an index into classes_). Otherwise, it is kNone.
    size_t second_class;
  };

  void load_ops(const CounterOps& ops);
  void load_classes(const CounterOps& ops);
  uint64_t since_first_invoke(int64_t time) const;
  void apply_forced_steps();
  void enable_ready_ops();
  bool apply_read_only_ops();
  void apply_increment(uint32_t p);
  bool has_same_progress(const Layer& layer, const State& state) const;
  bool uses_subset_of_scratch(const uint32_t* used) const;
  void add_scratch(Layer& layer, uint32_t parent);
  bool is_scratch_redundant(const Layer& layer) const;
  void put_into_table(Layer& layer, size_t s) const;
  void rebuild_table(Layer& layer);
  void push_trail_op(uint32_t index);
  bool make_room(Layer& layer, size_t pending_count, size_t candidate_count);
  void load_scratch(const Layer& layer, size_t s, size_t skip);
  bool can_apply_unanswered(const Layer& layer, size_t s, size_t c, int64_t value) const;
  void apply_unanswered(size_t c);
  std::pair<size_t, size_t> classes_of(__int128 delta) const;
  bool is_earlier_equivalent(uint32_t other, uint32_t p) const;
  uint32_t count_equal_increments(const Layer& layer, size_t s, size_t c, __int128 missing) const;
  void add_combinations(Layer& layer, size_t s, size_t i, Layer& next);
  void apply_batch_and_op(Layer& layer, size_t s, size_t i, const Batch& batch, Layer& next);

  // The search keeps a record of its steps, and sometimes removes the dead ends from it. It does
  // not bother while the record has fewer entries than this, because that would free little memory.
  static constexpr size_t kTrailThresholdMin = size_t{1} << 16;

  const int64_t initial_;
  Budget& budget_;
  Ranking ranking_;
  bool out_of_memory_ = false;
  mutable uint64_t extra_work_ = 0;  // measured in words of memory that were read or copied
  // The search records every path that it tries. When the record grows beyond this many entries,
  // the search deletes the abandoned paths to free memory.
  size_t trail_compact_threshold_ = kTrailThresholdMin;
  size_t variant_count_max_ = kNoLimit;
  std::vector<SearchOp> ops_;  // sorted by (invoke, ret, index)
  // State::return_time_sum is a sum of many times in nanoseconds, which could overflow. To prevent
  // this, each time is shifted to the right by this number of bits before it is added.
  uint32_t return_time_shift_ = 0;
  std::vector<UnansweredClass> classes_;  // sorted by (delta, lower, upper)
  std::vector<Trail> trails_;  // element 0 is an empty order, with which all others begin
  std::vector<uint32_t> trail_ops_;
  // The search builds a new state here before it decides whether to keep it. The scratch_* vectors
  // below belong to this state.
  State scratch_;
  // True if scratch_.earliest_return is up to date. Set this to false when you remove the pending
  // operation with that return time. enable_ready_ops() then recomputes the value.
  bool is_earliest_return_valid_ = false;
  std::vector<uint32_t> scratch_pending_;
  // The increments that the search can try next, as indexes into scratch_pending_. Only the first
  // scratch_.candidate_count elements are valid. Do not rely on size(), because we never shrink
  // this vector, to save time.
  std::vector<uint32_t> scratch_candidates_;
  std::vector<uint32_t> scratch_used_;
  // Temporary buffers. They are members only so that their memory is reused between calls.
  std::vector<uint32_t> best_;
  Layer kept_;
  // While the search tries out a step, it appends operations to the vector trail_ops_. It may have
  // to undo that step. So it saves the vector's old size here.
  uint32_t trail_begin_ = 0;
};

}  // namespace tally::sim::checker
