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

// An operation whose outcome is known, because the server answered it. It is a get, a successful
// increment, or an increment that the server rejected.
struct SearchOp {
  enum class Kind : uint8_t { kIncrement, kGet, kRejected };

  // For a successful operation, `pre` and `post` are the counter's value before and after it.
  //
  // A rejected increment uses the two fields differently: it would have succeeded at any counter
  // value from `pre` to `post`. So the counter must have been outside this range.
  int64_t pre;
  int64_t post;
  int64_t invoke;
  int64_t ret;
  uint32_t index;  // position in the history
  Kind kind;

  // Returns true if this operation is one of the following:
  // - a read that returned `value`, or
  // - a rejected increment that would be out of bounds if it were added to `value`.
  //
  // In both cases, the operation can take effect while the counter is `value`, and changes nothing.
  bool observes(int64_t value) const {
    if (kind == Kind::kGet) return pre == value;
    return kind == Kind::kRejected && (value < pre || value > post);
  }
};

// A group of identical increments with an unknown outcome. For example, they all say "add 2, but
// only if the result is from 0 to 10". The two vectors below list them in the order in which they
// were invoked. The increments are interchangeable, so the search always uses them in that order,
// and only has to remember how many it has used.
struct AmbiguousClass {
  int64_t delta;
  int64_t lower;
  int64_t upper;
  std::vector<int64_t> invokes;   // the invocation time of each increment
  std::vector<uint32_t> indexes;  // the position of each increment in the history

  // Returns true if adding `delta` to `value` gives a result from `lower` to `upper`.
  bool admits(int64_t value) const {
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
  // An operation may take effect next only if it was invoked by this time. For example, suppose
  // that A returned at time 100, and has not taken effect yet. Then an operation that was invoked
  // at time 120 must wait for A. So `limit` is the earliest return time among the answered
  // operations that have not taken effect yet.
  int64_t limit = 0;
  // A score for choosing which states to keep when the search has too many. Lower is better.
  //
  // An increment must take effect before it returns, so its return time is a deadline. The score is
  // the sum of the deadlines of the successful increments that have taken effect, scaled down to
  // prevent an overflow. A low sum means that the urgent increments are done, which makes the rest
  // easier to put in a valid order.
  uint64_t lateness = 0;
  // The first operation that may not take effect yet, because it began after some remaining
  // operation had returned. This is a position in StateSpace::ops(). That list is sorted by
  // invocation time, so the operations after this position may not take effect yet either.
  uint32_t next = 0;
  uint32_t spent_count = 0;  // how many increments with an unknown outcome have taken effect
  // Identifies the sequence of operations that led to this state. It is an index into
  // StateSpace::trails_, where these sequences are stored.
  uint32_t trail = 0;
  uint32_t pending_count = 0;
  uint32_t candidate_count = 0;
  size_t pending_begin = 0;    // position in Layer::pending
  size_t candidate_begin = 0;  // position in Layer::candidates
};

// The checker searches for a valid order of the operations by building many possible orders side by
// side. Each step extends them by one successful increment. A Layer holds the results of one step,
// as State objects. After step 3, for example, three successful increments have taken effect in
// each State, though not necessarily the same three. No State is stored twice.
struct Layer {
  std::vector<State> states;
  // Each element of `states` has a list of the operations that could take effect next. If A
  // returned before B began, then B is listed only once A has taken effect.
  //
  // This vector is the concatenation of all those lists. It stores each operation as a position in
  // StateSpace::ops().
  std::vector<uint32_t> pending;
  // The successful increments that the search can try next. For example, if the counter is 5 in
  // some state, an increment from 5 to 7 may qualify, but an increment from 6 to 8 does not.
  //
  // As in `pending`, the lists of all states are stored one after another. Each element is a
  // position in that state's part of `pending`.
  std::vector<uint32_t> candidates;
  // A table, stored row by row. Each row belongs to one element of `states`. Each column belongs to
  // one group of identical increments with an unknown outcome (AmbiguousClass). A cell says how
  // many increments of that group have taken effect in that state.
  std::vector<uint32_t> used;
  // A hash table for finding duplicates among `states` quickly. Each slot holds a position in
  // `states` plus 1, or 0 if the slot is free. While there are only a few states, the table stays
  // empty, because comparing a new state with all of them is fast enough.
  std::vector<uint32_t> slots;

  void clear();
};

// Creates the states for the checker's search for a valid order of the operations. A state says
// which operations have been applied to the counter so far. The class creates the initial state,
// and the states that can follow any given state.
//
// It also records the order of the operations that led to each state. Once a state contains all
// answered operations, this order is the result of the search: the linearization.
class StateSpace {
 public:
  // Prepares a search for a valid order of the operations in `ops`. The memory that the search
  // needs counts against the limit in `budget`.
  // REQUIRES: `budget` outlives this object.
  StateSpace(const CounterOps& ops, Budget& budget);

  const std::vector<SearchOp>& ops() const { return ops_; }
  bool has_ambiguous() const { return !classes_.empty(); }
  // Returns how many different kinds of increments there are among those with an unknown outcome.
  // Two increments are of the same kind if they make the same request, such as "add 2, but do not
  // exceed 10".
  size_t class_count() const { return classes_.size(); }

  // Returns true if memory has run out. The search may then have lost states that lead to a
  // solution, so finding no linearization does not prove a violation.
  bool is_full() const { return full_; }
  void set_full(bool full) { full_ = full; }
  // The caller limits the number of search steps, but some steps are much slower than others, for
  // example because they compare long lists. This function returns the extra cost of such steps
  // since the last call. A result of 3 means that the caller should count 3 additional steps.
  uint64_t take_extra_work();

  // kNoLimit is the default for set_variant_count_max(), which limits how many variants of one
  // state the search keeps. Variants are different ways to explain the same answers by increments
  // with an unknown outcome. For example, if the counter rose by 5, one variant may assume +2 and
  // +3, and another a single +5. There can be very many variants, so the fast, incomplete search
  // keeps only a few. The exhaustive search needs them all.
  static constexpr size_t kNoLimit = ~size_t{0};
  void set_variant_count_max(size_t count) { variant_count_max_ = count; }

  // Makes the search's starting state the only element of `layer.states`. In this state, the
  // counter has its initial value, for example 0. Reads that returned 0 and can come first have
  // already taken effect. So have rejected increments that fit this value and can come first. They
  // change nothing, so it never helps to postpone them.
  void make_start(Layer& layer);
  // Returns true if every operation that got an answer has been applied in `state`. The search is
  // then finished: it has found an order of the operations that explains all answers.
  bool is_done(const State& state) const {
    return state.next == ops_.size() && state.pending_count == 0;
  }

  // Extends the search state layer.states[s] by one increment that the server reported as
  // successful. Tries each such increment that can take effect next, and adds the resulting states
  // to `next`.
  void expand_completed(const Layer& layer, size_t s, Layer& next);
  // Tries out what happens if one more unanswered increment takes effect in layer.states[s].
  // Creates a new state for each such increment that can come next. The new states are added to
  // `layer` itself, because only an increment that was answered with success leads to the next
  // layer.
  void expand_closure(Layer& layer, size_t s);
  // Assumes that an increment with an unknown outcome took effect, but only where this explains the
  // answer to another operation. For example, suppose that the counter is 3 in state `s`, and that
  // one of the operations that can take effect next is a get that read 5. If there is an increment
  // by 2 with an unknown outcome, this function lets the increment and then the get take effect. If
  // the explained operation is itself an increment, the resulting state is added to `next`. If it
  // is a get, the state is added to `layer`. If `several` is true, the function also tries to reach
  // the value with several equal increments, or with two different ones.
  void expand_directed(Layer& layer, size_t s, bool several, Layer& next);
  // Keeps only the `width` most promising search states in `layer`, and drops all others. A state
  // is more promising if fewer increments with an unknown outcome have taken effect in it, because
  // the search can still use the rest. In a tie, the state with the lower score State::lateness
  // wins.
  void cut(Layer& layer, size_t width);

  // Makes `to` a copy of `from`. If there is not enough memory, `to` stays unchanged, and is_full()
  // returns true from then on.
  void copy(const Layer& from, Layer& to);
  // Frees the memory of the layer and leaves it empty.
  void free(Layer& layer);

  // Appends to `order` the operations that led to a state of the search, from first to last. For
  // example, call write_trail(state.trail, order).
  void write_trail(uint32_t trail, Linearization& order) const;
  // Deletes all trails. A trail lists the operations that led to a state of the search. Afterwards,
  // the caller must set State::trail to 0 in every state that is still in use. Otherwise, those
  // states would refer to deleted trails.
  void reset_trails();
  // Returns true if the trails have grown so large that the caller should delete the unneeded ones
  // (see keep_trails()). A trail records the operations that led to one state of the search.
  bool trails_are_many() const { return trails_.size() + trail_ops_.size() > trail_count_many_; }
  // Frees memory. For each state, the search stores a trail: the list of operations that led to
  // that state. This function keeps the trails of the states in `layers`, and deletes all others.
  void keep_trails(const std::vector<Layer*>& layers);

 private:
  // A trail is the sequence of operations by which the search has reached a state. To save memory,
  // it stores only what it adds to an earlier trail. For example, "A, B, C" is stored as a link to
  // "A, B", plus C.
  //
  // The earlier trail is trails_[parent]. The added operations are the range [begin, end) of
  // trail_ops_.
  struct Trail {
    uint32_t parent;
    uint32_t begin;
    uint32_t end;
  };

  // A few increments with an unknown outcome that the search lets take effect together, such as
  // "+2, +2, +2" or "+2, +5". A class is a group of identical increments, given as a position in
  // classes_. The batch takes `first_count` increments from `first_class`. It then takes one from
  // `second_class`, unless `second_class` is kNone.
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

  // The vectors trails_ and trail_ops_ record the orders of operations that the search has tried.
  // Their unneeded entries are not deleted until the vectors have more than this many entries in
  // total. Deleting them earlier would free too little memory to be worth the time.
  static constexpr size_t kTrailCountMany = size_t{1} << 16;

  const int64_t initial_;
  Budget& budget_;
  bool full_ = false;
  mutable uint64_t extra_work_ = 0;  // measured in words of memory that were read or copied
  // The search records the orders of operations that it has tried, in trails_ and trail_ops_. When
  // the combined size of these two vectors exceeds this number, the search deletes the entries that
  // it no longer needs.
  size_t trail_count_many_ = kTrailCountMany;
  size_t variant_count_max_ = kNoLimit;
  std::vector<SearchOp> ops_;  // sorted by (invoke, ret, index)
  // State::lateness is a sum of many times in nanoseconds, which could overflow. To prevent this,
  // each time is shifted to the right by this number of bits before it is added.
  uint32_t lateness_shift_ = 0;
  std::vector<AmbiguousClass> classes_;  // sorted by (delta, lower, upper)
  std::vector<Trail> trails_;            // element 0 is an empty order, with which all others begin
  std::vector<uint32_t> trail_ops_;
  // The search builds each new State here, before it stores the State in a Layer. The vectors below
  // whose names begin with scratch_ belong to this State too.
  State scratch_;
  // True if scratch_.limit is up to date. The search uses that time to decide which operations may
  // come next (see State::limit). Computing it takes a loop over many operations, so enable()
  // computes it again only if this flag is false. The flag must be cleared when the operation that
  // returns first is removed from scratch_pending_.
  bool limit_holds_ = false;
  std::vector<uint32_t> scratch_pending_;
  // The successful increments that may take effect next in the State that is being built. Each is
  // stored as a position in the vector above. Only the first scratch_.candidate_count elements are
  // valid.
  std::vector<uint32_t> scratch_candidates_;
  std::vector<uint32_t> scratch_used_;
  // Temporary buffers. They are members only so that their memory is reused between calls.
  std::vector<uint32_t> best_;
  std::vector<uint32_t> ranking_;
  Layer kept_;
  // While the search builds a new State, it appends each operation that takes effect to the vector
  // trail_ops_. This is the size that the vector had before. If the new State is discarded, the
  // search cuts the vector back to this size.
  uint32_t trail_begin_ = 0;
};

}  // namespace tally::sim::checker
