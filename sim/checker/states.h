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
// An increment with an unknown outcome is called ambiguous. It has no return time, so it can take
// effect at any time after its invocation, or never. Ambiguous increments with equal deltas and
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
//   more ambiguous increments of any class. Everything that can follow the dropped state can also
//   follow the other state.
#pragma once

#include <cstdint>
#include <utility>
#include <vector>

#include "sim/checker/budget.h"
#include "sim/checker/model.h"

namespace tally::sim::checker {

// An operation that the server answered: a successful increment, a get, or a rejected increment.
struct SearchOp {
  enum class Kind : uint8_t { kIncrement, kGet, kRejected };

  // The counter's value before and after the operation.
  //
  // For a rejected increment, the fields have another meaning: the increment would have succeeded
  // at any value from `pre` to `post`, so the counter must have been outside this range.
  int64_t pre;
  int64_t post;
  int64_t invoke;
  int64_t ret;
  uint32_t index;  // position in the history
  Kind kind;

  // Returns true if this operation does not change the counter, and would get its recorded answer
  // when the counter is `value`. This applies to a read that returned `value`, and to a rejected
  // increment that must fail at `value`.
  bool observes(int64_t value) const {
    if (kind == Kind::kGet) return pre == value;
    return kind == Kind::kRejected && (value < pre || value > post);
  }
};

// A group of unanswered increments with the same delta and the same bounds. They are
// interchangeable, so the search always takes the oldest unused one, and only has to remember how
// many it has used. `invokes` and `indexes` list the increments from the oldest to the newest.
struct AmbiguousClass {
  int64_t delta;
  int64_t lower;
  int64_t upper;
  std::vector<int64_t> invokes;   // the invocation time of each increment
  std::vector<uint32_t> indexes;  // the position of each increment in the history

  // Returns true if an increment from `value` would stay within the bounds.
  bool admits(int64_t value) const {
    const __int128 sum = __int128{value} + delta;
    return lower <= sum && sum <= upper;
  }
};

// A state of the search: the operations that have taken effect so far, and the resulting value of
// the counter.
//
// Each state has two lists of operations that could come next. They are stored outside the state,
// in the vectors Layer::pending and Layer::candidates, which many states share. The `_begin` and
// `_count` fields say which part of each vector belongs to this state.
struct State {
  int64_t value = 0;
  // Only operations that were invoked by this time can come next. It is the earliest return time
  // among the operations that the state has not applied yet. For example, if one of them returned
  // at time 100, an operation that was invoked at time 120 must wait for it.
  int64_t limit = 0;
  // The sum of the return times of the successful increments that this state has applied, scaled
  // down to prevent an overflow. When the beam search must drop states, it prefers to keep those
  // with a small sum. They have applied the most urgent increments first, which leaves more
  // possible orders for the rest.
  uint64_t lateness = 0;
  // The first operation that was invoked too late to come next, that is, after `limit`. It is a
  // position in StateSpace::ops(), which is sorted by invocation time, so all operations after it
  // must wait, too.
  uint32_t next = 0;
  uint32_t spent_count = 0;  // how many increments with an unknown outcome have taken effect
  // The position in StateSpace::trails_ of the record that says which operations led to this state,
  // and in what order.
  uint32_t trail = 0;
  uint32_t pending_count = 0;
  uint32_t candidate_count = 0;
  size_t pending_begin = 0;    // position in Layer::pending
  size_t candidate_begin = 0;  // position in Layer::candidates
};

// The states that the search has reached after the same number of steps. Each step applies one
// successful increment. After three steps, for example, every state has applied three of them,
// though not necessarily the same three. No state is stored twice.
struct Layer {
  std::vector<State> states;
  // For each state, the operations that have not taken effect yet, but were invoked early enough to
  // come next. The list of state 0 comes first, then the list of state 1, and so on. Each element
  // is a position in StateSpace::ops().
  std::vector<uint32_t> pending;
  // For each state, the pending increments that fit its counter value and so can be applied next.
  // If the value is 5, for example, an increment by 2 fits only if it returned 7.
  //
  // The list of state 0 comes first, then the list of state 1, and so on. Each element is a
  // position in that state's part of `pending`.
  std::vector<uint32_t> candidates;
  // A table that says how many unanswered increments each state has used. It has one row for each
  // state, and one column for each group of equal increments (AmbiguousClass). The table is stored
  // row by row.
  std::vector<uint32_t> used;
  // A hash table for finding duplicates among `states` quickly. Each slot holds a position in
  // `states` plus 1, or 0 if the slot is free. While there are only a few states, the table stays
  // empty, because comparing a new state with all of them is fast enough.
  std::vector<uint32_t> slots;

  void clear();
};

// Creates the states that the search for a linearization visits: the initial state, and the
// successors of any given state. A state is the set of operations that have been applied to the
// counter so far.
//
// The class also records the order in which each state's operations were applied. When a state
// contains all answered operations, its order is the linearization.
class StateSpace {
 public:
  // Prepares a search over the operations in `ops`. The memory that the states and their recorded
  // orders need is charged to `budget`.
  // REQUIRES: `budget` outlives this object.
  StateSpace(const CounterOps& ops, Budget& budget);

  const std::vector<SearchOp>& ops() const { return ops_; }
  bool has_ambiguous() const { return !classes_.empty(); }
  // Returns the number of groups of increments with an unknown outcome. Increments are in the same
  // group if they have the same delta and the same bounds.
  size_t class_count() const { return classes_.size(); }

  // Returns true if memory has run out. The search may then have lost states that lead to a
  // solution, so finding no linearization does not prove a violation.
  bool is_full() const { return full_; }
  void set_full(bool full) { full_ = full; }
  // Returns how much unusually slow work was done since the last call, such as comparing long
  // lists. The unit is the time of one ordinary search step, so that the caller can charge the
  // result to its budget.
  uint64_t take_extra_work();

  // Limits the number of states that differ only in which unanswered increments they have used. For
  // example, one state explains a rise of 5 with 2 + 3, and another with a single 5. There can be
  // very many such states, so the fast beam search keeps only a few. The exhaustive search needs
  // all of them, and uses kNoLimit, which is the default.
  static constexpr size_t kNoLimit = ~size_t{0};
  void set_variant_count_max(size_t count) { variant_count_max_ = count; }

  // Fills `layer` with the first state of the search, in which the counter has its initial value.
  // Early operations that only confirm this value, such as reads that returned it, are applied at
  // once.
  void make_start(Layer& layer);
  // Returns true if all answered operations have taken effect in this state. The search is then
  // finished, because the order in which they took effect is a linearization.
  bool is_done(const State& state) const {
    return state.next == ops_.size() && state.pending_count == 0;
  }

  // For state `s` of `layer`, finds the successful increments that can take effect next, and adds
  // the resulting states to the layer `next`.
  void expand_completed(const Layer& layer, size_t s, Layer& next);
  // Tries every unanswered increment that can come next in state `s` of `layer`, and creates a new
  // state for each. The new states go into `layer` itself, because only a successful increment
  // leads to the next layer.
  void expand_closure(Layer& layer, size_t s);
  // Assumes that an increment with an unknown outcome took effect, but only where this explains the
  // answer to another operation. For example, suppose that the counter is 3 in state `s`, and that
  // one of the operations that can take effect next is a get that read 5. If there is an increment
  // by 2 with an unknown outcome, this function lets the increment and then the get take effect. If
  // the explained operation is itself an increment, the resulting state is added to `next`. If it
  // is a get, the state is added to `layer`. If `several` is true, the function also tries to reach
  // the value with several equal increments, or with two different ones.
  void expand_directed(Layer& layer, size_t s, bool several, Layer& next);
  // Keeps only the `width` most promising states of the layer, and drops all others. The best
  // states are those that have used the fewest increments with an unknown outcome. If two states
  // have used equally many, the one with the smaller State::lateness is better.
  void cut(Layer& layer, size_t width);

  // Makes `to` a copy of `from`. If there is not enough memory, `to` stays unchanged, and is_full()
  // returns true from then on.
  void copy(const Layer& from, Layer& to);
  // Frees the memory of the layer and leaves it empty.
  void free(Layer& layer);

  // Appends the operations that led to a state to `order`, in the order in which they took effect.
  // `trail` is the state's State::trail.
  void write_trail(uint32_t trail, Linearization& order) const;
  // Deletes all records of which operations led to which state. Afterwards, the caller must set
  // State::trail to 0 in every state that it still uses, because that field refers to these
  // records.
  void reset_trails();
  // Returns true if it is time to call keep_trails(), because the records of which operations led
  // to which state have grown large.
  bool trails_are_many() const { return trails_.size() + trail_ops_.size() > trail_count_many_; }
  // Frees memory by deleting the records of which operations led to which state. Only the records
  // for the states in `layers` are kept.
  void keep_trails(const std::vector<Layer*>& layers);

 private:
  // Records which operations led to a state, and in what order. To save memory, a trail continues
  // an earlier trail and stores only the new operations. For example, "A, B, C" is stored as a link
  // to "A, B", plus C. The earlier trail is trails_[parent], and the new operations are the range
  // [begin, end) of trail_ops_.
  struct Trail {
    uint32_t parent;
    uint32_t begin;
    uint32_t end;
  };

  // A short series of increments with an unknown outcome, such as "+2, +2, +2" or "+2, +5". It
  // consists of `first_count` increments from classes_[first_class], followed by one increment from
  // classes_[second_class]. If `second_class` is kNone, there is no second part.
  struct Batch {
    size_t first_class;
    uint32_t first_count;
    size_t second_class;
  };

  void load_ops(const CounterOps& ops);
  void load_classes(const CounterOps& ops);
  uint64_t since_first_invoke(int64_t time) const;
  void settle();
  void enable();
  bool take_observers();
  void take_increment(uint32_t p);
  bool same_frontier(const Layer& layer, const State& state) const;
  bool spent_no_more(const uint32_t* used) const;
  void add_scratch(Layer& layer, uint32_t parent);
  bool is_surpassed(const Layer& layer) const;
  void put_into_table(Layer& layer, size_t s) const;
  void rebuild_table(Layer& layer);
  void push_trail_op(uint32_t index);
  bool make_room(Layer& layer, size_t pending_count, size_t candidate_count);
  void load_scratch(const Layer& layer, size_t s, size_t skip);
  bool available(const Layer& layer, size_t s, size_t c, int64_t value) const;
  void use(size_t c);
  std::pair<size_t, size_t> classes_of(__int128 delta) const;
  bool covers(uint32_t other, uint32_t p) const;
  uint32_t equal_ones(const Layer& layer, size_t s, size_t c, __int128 missing) const;
  void add_several(Layer& layer, size_t s, size_t i, Layer& next);
  void add_directed(Layer& layer, size_t s, size_t i, const Batch& batch, Layer& next);

  // The search does not clean up trails_ and trail_ops_ until they together have more than this
  // many entries. Before that, a clean-up would free too little memory to be worth the time.
  static constexpr size_t kTrailCountMany = size_t{1} << 16;

  const int64_t initial_;
  Budget& budget_;
  bool full_ = false;
  mutable uint64_t extra_work_ = 0;  // measured in words of memory that were read or copied
  // When trails_ and trail_ops_ together have more entries than this, trails_are_many() returns
  // true, and the search deletes the entries that it no longer needs.
  size_t trail_count_many_ = kTrailCountMany;
  size_t variant_count_max_ = kNoLimit;
  std::vector<SearchOp> ops_;  // sorted by (invoke, ret, index)
  // State::lateness is a sum of many times in nanoseconds, which could overflow. To prevent this,
  // each time is shifted to the right by this number of bits before it is added.
  uint32_t lateness_shift_ = 0;
  std::vector<AmbiguousClass> classes_;  // sorted by (delta, lower, upper)
  std::vector<Trail> trails_;            // element 0 is an empty order, with which all others begin
  std::vector<uint32_t> trail_ops_;
  // The new state that is being built. The other members whose names begin with scratch_ hold the
  // lists that belong to this state.
  State scratch_;
  // True if scratch_.limit is up to date. That field holds the earliest return time in
  // scratch_pending_, so enable() must compute it again after the operation with this time has been
  // removed.
  bool limit_holds_ = false;
  std::vector<uint32_t> scratch_pending_;
  // The successful increments that could come next in the state that is being built (scratch_).
  // Each element is a position in scratch_pending_. Only the first scratch_.candidate_count
  // elements are valid.
  std::vector<uint32_t> scratch_candidates_;
  std::vector<uint32_t> scratch_used_;
  // Temporary buffers. They are members only so that their memory is reused between calls.
  std::vector<uint32_t> best_;
  std::vector<uint32_t> ranking_;
  Layer kept_;
  // The size that trail_ops_ had when the search began to build the new state (scratch_). If the
  // state is discarded, trail_ops_ is cut back to this size, which removes the operations that were
  // recorded for it.
  uint32_t trail_begin_ = 0;
};

}  // namespace tally::sim::checker
