#include "sim/checker/counters/states.h"

#define XXH_INLINE_ALL
#include <xxhash.h>

#include <algorithm>

#include "sim/checker/counters/sort.h"

namespace tally::sim::checker {
namespace {

// A special value for positions in lists. It means that there is no such element.
constexpr size_t kNone = ~size_t{0};
// A marker for deleted entries in a list of pending operations. Marking entries and then erasing
// them all at once is faster than erasing them one by one.
constexpr uint32_t kRemoved = ~uint32_t{0};
// The search must check each new state for duplicates. Up to this number of existing states, it
// simply compares the new state with each of them. With more states, it uses a hash table.
constexpr size_t kLinearScanMax = 16;

// Returns a hash of a search state, for finding duplicates quickly.
uint64_t hash_progress(const State& state, const uint32_t* pending, size_t pending_count) {
  // Hash only fields that has_same_progress() compares, so that any two states that it considers
  // equal get the same hash.
  const uint64_t seed = static_cast<uint64_t>(state.value) * 0x9E3779B97F4A7C15U + state.next;
  return XXH3_64bits_withSeed(pending, pending_count * sizeof(uint32_t), seed);
}

}  // namespace

void Layer::clear() {
  states.clear();
  pending.clear();
  candidates.clear();
  used.clear();
  slots.clear();
}

StateSpace::StateSpace(const CounterOps& ops, Budget& budget)
    : initial_(ops.initial), budget_(budget), ranking_(ops.completed.size() + ops.rejected.size()) {
  load_ops(ops);
  load_classes(ops);
}

uint64_t StateSpace::take_extra_work() {
  constexpr uint64_t kWordsPerState = 4096;
  const uint64_t count = extra_work_ / kWordsPerState;
  extra_work_ %= kWordsPerState;
  return count;
}

void StateSpace::load_ops(const CounterOps& ops) {
  using Kind = SearchOp::Kind;
  ops_.reserve(ops.completed.size() + ops.rejected.size());
  for (const Completed& op : ops.completed) {
    ops_.push_back({.pre = op.pre,
                    .post = op.post,
                    .invoke = op.invoke,
                    .ret = op.ret,
                    .index = op.index,
                    .kind = op.is_increment() ? Kind::kIncrement : Kind::kGet});
  }
  for (const Rejected& op : ops.rejected) {
    ops_.push_back({.pre = op.accepted_low,
                    .post = op.accepted_high,
                    .invoke = op.invoke,
                    .ret = op.ret,
                    .index = op.index,
                    .kind = Kind::kRejected});
  }
  sort_by_invocation(ops_);
  // The search scores its candidates by adding up timestamps. These are in nanoseconds, so the sum
  // could overflow. Measure the time span of the history, and scale the timestamps down to fit.
  uint64_t span = 0;
  for (const SearchOp& op : ops_) span = std::max(span, since_first_invoke(op.ret));
  const uint64_t share = (uint64_t{1} << 63) / std::max<uint64_t>(ops_.size(), 1);
  while ((span >> return_time_shift_) >= share) ++return_time_shift_;
}

// Returns the number of nanoseconds from the start of the first operation to `time`.
uint64_t StateSpace::since_first_invoke(int64_t time) const {
  return static_cast<uint64_t>(time) - static_cast<uint64_t>(ops_[0].invoke);
}

void StateSpace::load_classes(const CounterOps& ops) {
  std::vector<Unanswered> sorted = ops.unanswered;
  std::sort(sorted.begin(), sorted.end(), [](const Unanswered& a, const Unanswered& b) {
    if (a.delta != b.delta) return a.delta < b.delta;
    if (a.lower != b.lower) return a.lower < b.lower;
    if (a.upper != b.upper) return a.upper < b.upper;
    return a.invoke != b.invoke ? a.invoke < b.invoke : a.index < b.index;
  });
  for (const Unanswered& op : sorted) {
    if (classes_.empty() || classes_.back().delta != op.delta ||
        classes_.back().lower != op.lower || classes_.back().upper != op.upper) {
      classes_.push_back({op.delta, op.lower, op.upper, {}, {}});
    }
    classes_.back().invokes.push_back(op.invoke);
    classes_.back().indexes.push_back(op.index);
  }
}

void StateSpace::add_initial_state(Layer& layer) {
  layer.clear();
  reset_trails();
  scratch_ = {};
  scratch_.value = initial_;
  scratch_pending_.clear();
  scratch_used_.assign(classes_.size(), 0);
  trail_begin_ = 0;
  is_earliest_return_valid_ = false;
  // Create the state from which the search starts, and add it to `layer`. If the history begins
  // with reads that returned the counter's initial value, apply_forced_steps() marks them as done
  // first. That is always safe, because reads change nothing.
  apply_forced_steps();
  add_scratch(layer, 0);
}

// Moves the search forward over the operations that need no guessing. For example, if the counter
// is 5 and a read that returned 5 is next, it marks that read as done.
void StateSpace::apply_forced_steps() {
  // Applying one operation can unblock another, so repeat until nothing changes.
  do {
    enable_ready_ops();
  } while (apply_read_only_ops());
}

// If operation A finished before operation B started, the search must apply A before B. This
// function finds the operations that have nothing left to wait for, and adds them to the list of
// operations that may come next (scratch_pending_).
void StateSpace::enable_ready_ops() {
  if (!is_earliest_return_valid_) {
    scratch_.earliest_return = kTimeMax;
    for (uint32_t p : scratch_pending_) {
      scratch_.earliest_return = std::min(scratch_.earliest_return, ops_[p].ret);
    }
    is_earliest_return_valid_ = true;
  }
  while (scratch_.next < ops_.size() && ops_[scratch_.next].invoke <= scratch_.earliest_return) {
    scratch_.earliest_return = std::min(scratch_.earliest_return, ops_[scratch_.next].ret);
    scratch_pending_.push_back(scratch_.next++);
  }
}

// Reads and rejected increments do not change the counter. This function marks as done all of them
// whose answers fit the counter's current value. Returns true if there was any.
//
// Call it until it returns false. Then scratch_candidates_ lists the increments that may come next.
bool StateSpace::apply_read_only_ops() {
  if (scratch_candidates_.size() < scratch_pending_.size()) {
    scratch_candidates_.resize(2 * scratch_pending_.size());
  }
  size_t match_count = 0;
  // A fast first pass, written without branches: list the pending operations that might match the
  // counter's current value. The next loop checks them properly.
  for (uint32_t i = 0; i < scratch_pending_.size(); ++i) {
    const SearchOp& op = ops_[scratch_pending_[i]];
    scratch_candidates_[match_count] = i;
    match_count += static_cast<size_t>(op.pre == scratch_.value) |
                   static_cast<size_t>(op.kind == SearchOp::Kind::kRejected);
  }
  size_t candidate_count = 0;
  size_t taken_count = 0;
  for (size_t m = 0; m < match_count; ++m) {
    const uint32_t i = scratch_candidates_[m];
    const uint32_t p = scratch_pending_[i];
    if (ops_[p].kind == SearchOp::Kind::kIncrement) {
      scratch_candidates_[candidate_count++] = i;
    } else if (ops_[p].observes(scratch_.value)) {
      push_trail_op(ops_[p].index);
      is_earliest_return_valid_ &= ops_[p].ret != scratch_.earliest_return;
      scratch_pending_[i] = kRemoved;
      ++taken_count;
    }
  }
  scratch_.candidate_count = static_cast<uint32_t>(candidate_count);
  if (taken_count > 0) std::erase(scratch_pending_, kRemoved);
  return taken_count > 0;
}

// The search replays the operations on a simulated counter, to test whether their order is valid.
// This function replays one successful increment, ops_[p].
// REQUIRES: the caller has already removed `p` from the list of pending operations.
void StateSpace::apply_increment(uint32_t p) {
  scratch_.value = ops_[p].post;
  const uint64_t ret = since_first_invoke(ops_[p].ret);
  const uint64_t duration = ret - since_first_invoke(ops_[p].invoke);
  scratch_.return_time_sum += (ret - duration / 4) >> return_time_shift_;
  push_trail_op(ops_[p].index);
}

// Returns true if `state` has got exactly as far as the state under construction (scratch_): both
// have the same counter value, and the same answered operations left to do. They may have used
// different unanswered increments.
bool StateSpace::has_same_progress(const Layer& layer, const State& state) const {
  // Compare the lists of pending operations last, because that is slow. Any difference in the cheap
  // fields already proves that the states differ.
  return state.return_time_sum == scratch_.return_time_sum && state.value == scratch_.value &&
         state.next == scratch_.next && state.pending_count == scratch_pending_.size() &&
         std::equal(scratch_pending_.begin(), scratch_pending_.end(),
                    layer.pending.begin() + static_cast<ptrdiff_t>(state.pending_begin));
}

// Compares an older state with the state under construction (scratch_). `used` says how many
// unanswered increments of each kind the older state has used. Returns true if the state under
// construction has used at least as many of every kind.
bool StateSpace::uses_subset_of_scratch(const uint32_t* used) const {
  for (size_t c = 0; c < classes_.size(); ++c) {
    // If the older state has used more increments of kind `c`, the new state still has one that the
    // older state lacks. So the older state cannot replace the new one.
    if (used[c] > scratch_used_[c]) return false;
  }
  return true;
}

// Like trail_ops_.push_back(index), but respects the checker's memory limit. If the limit is
// reached, it appends nothing and sets out_of_memory_.
void StateSpace::push_trail_op(uint32_t index) {
  if (trail_ops_.size() == trail_ops_.capacity() && !budget_.make_room(trail_ops_, 1)) {
    out_of_memory_ = true;
    return;
  }
  trail_ops_.push_back(index);
}

// A search state is stored across several vectors, and the checker has a memory limit. So before
// adding a state, this function reserves space in all of these vectors. It returns false if there
// is not enough memory.
bool StateSpace::make_room(Layer& layer, size_t pending_count, size_t candidate_count) {
  return budget_.make_room(layer.states, 1) && budget_.make_room(layer.pending, pending_count) &&
         budget_.make_room(layer.candidates, candidate_count) &&
         budget_.make_room(layer.used, classes_.size()) && budget_.make_room(trails_, 1);
}

// The search builds each new state in scratch_. This function stores the finished state in `layer`,
// unless the state is not worth keeping or there is no memory left.
void StateSpace::add_scratch(Layer& layer, uint32_t parent) {
  if (out_of_memory_ || is_scratch_redundant(layer)) {
    trail_ops_.resize(trail_begin_);
    return;
  }
  if (!make_room(layer, scratch_pending_.size(), scratch_.candidate_count)) {
    trail_ops_.resize(trail_begin_);
    out_of_memory_ = true;
    return;
  }
  scratch_.trail = static_cast<uint32_t>(trails_.size());
  // Remember how the search got here, so that it can report the solution later. To save memory,
  // store only this step and a link to its parent.
  trails_.push_back({parent, trail_begin_, static_cast<uint32_t>(trail_ops_.size())});
  scratch_.pending_begin = layer.pending.size();
  scratch_.pending_count = static_cast<uint32_t>(scratch_pending_.size());
  layer.pending.insert(layer.pending.end(), scratch_pending_.begin(), scratch_pending_.end());
  scratch_.candidate_begin = layer.candidates.size();
  layer.candidates.insert(layer.candidates.end(), scratch_candidates_.begin(),
                          scratch_candidates_.begin() + scratch_.candidate_count);
  layer.used.insert(layer.used.end(), scratch_used_.begin(), scratch_used_.end());
  layer.states.push_back(scratch_);
  if (layer.states.size() <= kLinearScanMax) return;
  if (2 * layer.states.size() > layer.slots.size()) {
    rebuild_table(layer);
  } else {
    put_into_table(layer, layer.states.size() - 1);
  }
}

// Returns true if the newly built search state (scratch_) is not worth adding to `layer`.
//
// Two states are variants of each other if they differ only in which increments with an unknown
// outcome have taken effect. For example, one explains a rise of 5 by +2 and +3, and the other by a
// single +5. The new state is not worth adding in two cases:
// - `layer` has a variant that needed only a subset of the increments that the new state needed.
//   Whatever can follow the new state can also follow that variant.
// - `layer` already has variant_count_max_ variants of the new state.
bool StateSpace::is_scratch_redundant(const Layer& layer) const {
  size_t variant_count = 0;
  auto makes_redundant = [&](size_t other) {
    if (!has_same_progress(layer, layer.states[other])) return false;
    extra_work_ += classes_.size();
    return (++variant_count >= variant_count_max_ ||
            uses_subset_of_scratch(layer.used.data() + other * classes_.size()));
  };
  if (layer.slots.empty()) {
    for (size_t other = 0; other < layer.states.size(); ++other) {
      if (makes_redundant(other)) return true;
    }
    return false;
  }
  const size_t mask = layer.slots.size() - 1;
  size_t slot = hash_progress(scratch_, scratch_pending_.data(), scratch_pending_.size()) & mask;
  for (; layer.slots[slot] != 0; slot = (slot + 1) & mask) {
    if (makes_redundant(layer.slots[slot] - 1)) return true;
  }
  return false;
}

void StateSpace::put_into_table(Layer& layer, size_t s) const {
  const size_t mask = layer.slots.size() - 1;
  const State& state = layer.states[s];
  const uint32_t* pending = layer.pending.data() + state.pending_begin;
  size_t slot = hash_progress(state, pending, state.pending_count) & mask;
  while (layer.slots[slot] != 0) slot = (slot + 1) & mask;
  layer.slots[slot] = static_cast<uint32_t>(s + 1);
}

// Rebuilds the hash table that is used to find duplicates among `layer.states`. The new table has
// room for twice as many states as there are now. If there are only a few states, no table is
// built.
void StateSpace::rebuild_table(Layer& layer) {
  layer.slots.clear();
  if (layer.states.size() <= kLinearScanMax) return;
  size_t slot_count = 1;
  while (slot_count < 4 * layer.states.size()) slot_count *= 2;
  if (slot_count > layer.slots.capacity() && !budget_.make_room(layer.slots, slot_count)) {
    out_of_memory_ = true;
    return;
  }
  layer.slots.assign(slot_count, 0);
  for (size_t s = 0; s < layer.states.size(); ++s) put_into_table(layer, s);
}

// Copies layer.states[s] into scratch_, so that the caller can modify it. Element `skip` of the
// state's `pending` list is not copied; pass kNone to copy everything.
void StateSpace::load_scratch(const Layer& layer, size_t s, size_t skip) {
  scratch_ = layer.states[s];
  const uint32_t* begin = layer.pending.data() + scratch_.pending_begin;
  const uint32_t* end = begin + scratch_.pending_count;
  scratch_pending_.assign(begin, end);
  is_earliest_return_valid_ = true;
  if (skip != kNone) {
    is_earliest_return_valid_ = ops_[begin[skip]].ret != scratch_.earliest_return;
    // Remove the operation at position `skip` from the list of pending operations, because the
    // caller is about to apply it.
    std::copy(begin + skip + 1, end, scratch_pending_.begin() + static_cast<ptrdiff_t>(skip));
    scratch_pending_.pop_back();
  }
  const uint32_t* used = layer.used.data() + s * classes_.size();
  scratch_used_.assign(used, used + classes_.size());
  trail_begin_ = static_cast<uint32_t>(trail_ops_.size());
}

// Returns true if one of the unanswered increments in classes_[c] can take effect next, starting
// from layer.states[s]. `value` is the counter's value just before this increment.
bool StateSpace::can_apply_unanswered(const Layer& layer, size_t s, size_t c, int64_t value) const {
  const UnansweredClass& cls = classes_[c];
  const uint32_t used = layer.used[s * classes_.size() + c];
  // An increment cannot take effect twice, or before the client sent it, or if it would push the
  // counter out of bounds. Check these three conditions.
  return used < cls.invokes.size() && cls.invokes[used] <= layer.states[s].earliest_return &&
         cls.can_succeed_at(value);
}

// Assumes that one more timed-out increment from group `c` took effect, and adds its amount to the
// simulated counter.
void StateSpace::apply_unanswered(size_t c) {
  // The increments in a group are identical, so pick the oldest one not yet applied. Append it to
  // the order of operations being built.
  push_trail_op(classes_[c].indexes[scratch_used_[c]++]);
  scratch_.value += classes_[c].delta;
  ++scratch_.used_unanswered_count;
}

// Finds all elements of classes_ that have this `delta`, by binary search. Returns their indexes as
// the range [first, last), which may be empty.
std::pair<size_t, size_t> StateSpace::classes_of(__int128 delta) const {
  const auto low = std::lower_bound(
      classes_.begin(), classes_.end(), delta,
      [](const UnansweredClass& cls, __int128 d) { return __int128{cls.delta} < d; });
  auto high = low;
  while (high != classes_.end() && __int128{high->delta} == delta) ++high;
  return {static_cast<size_t>(low - classes_.begin()),
          static_cast<size_t>(high - classes_.begin())};
}

// Returns true if the operations `other` and `p` both change the counter in the same way, such as
// from 5 to 7, and `other` finished first. The search then saves time by trying only `other`.
bool StateSpace::is_earlier_equivalent(uint32_t other, uint32_t p) const {
  const SearchOp& x = ops_[other];
  const SearchOp& y = ops_[p];
  if (x.pre != y.pre || x.post != y.post || x.kind != y.kind) return false;
  return x.ret != y.ret ? x.ret < y.ret : other < p;
}

void StateSpace::expand_completed(const Layer& layer, size_t s, Layer& next) {
  const State& state = layer.states[s];
  const uint32_t* pending = layer.pending.data() + state.pending_begin;
  const uint32_t* candidates = layer.candidates.data() + state.candidate_begin;
  // If several increments could come next and have the same result, try only the one that was
  // answered first. This loses no solution: in any valid order, that increment can swap places with
  // one of the others that comes before it.
  best_.clear();
  for (uint32_t c = 0; c < state.candidate_count; ++c) {
    const uint32_t i = candidates[c];
    const auto same = std::find_if(best_.begin(), best_.end(), [&](uint32_t other) {
      return ops_[pending[other]].post == ops_[pending[i]].post;
    });
    if (same == best_.end()) {
      best_.push_back(i);
    } else if (is_earlier_equivalent(pending[i], pending[*same])) {
      *same = i;
    }
  }
  for (const uint32_t i : best_) {
    load_scratch(layer, s, i);
    apply_increment(pending[i]);
    apply_forced_steps();
    add_scratch(next, state.trail);
  }
}

void StateSpace::expand_any_unanswered(Layer& layer, size_t s) {
  for (size_t c = 0; c < classes_.size(); ++c) {
    if (!can_apply_unanswered(layer, s, c, layer.states[s].value)) continue;
    const uint32_t parent = layer.states[s].trail;
    load_scratch(layer, s, kNone);
    extra_work_ += classes_.size() + scratch_pending_.size();
    apply_unanswered(c);
    apply_forced_steps();
    // Append the new state to the list that the caller is looping over, so that the caller explores
    // it too.
    add_scratch(layer, parent);
  }
}

// Can two or more identical increments add up to exactly `missing`? If so, returns how many are
// needed. If not, returns 0.
uint32_t StateSpace::count_equal_increments(const Layer& layer, size_t s, size_t c,
                                            __int128 missing) const {
  const UnansweredClass& cls = classes_[c];
  const __int128 count = missing / cls.delta;
  const uint32_t used = layer.used[s * classes_.size() + c];
  // This function looks only for two or more increments, because the caller tries single increments
  // itself.
  if (count < 2) return 0;
  // The increments must add up to exactly `missing`. For example, increments of 2 can add up to 6,
  // but not to 7.
  if (count * cls.delta != missing) return 0;
  // We need `count` increments of this kind. Each can take effect only once, so give up if too few
  // are left.
  if (count > cls.invokes.size() - used) return 0;
  const uint32_t needed_count = static_cast<uint32_t>(count);
  const int64_t last_sent_at = cls.invokes[used + needed_count - 1];
  const int64_t deadline = layer.states[s].earliest_return;
  // All the increments must take effect by `deadline`. That is impossible if one of them was sent
  // later.
  if (last_sent_at > deadline) return 0;
  // Check that none of these `count` equal increments would take the counter out of bounds. They
  // all move the counter in the same direction, so it is enough to check the first and the last
  // one.
  const int64_t value = layer.states[s].value;
  const __int128 last = __int128{value} + missing - cls.delta;
  return cls.can_succeed_at(value) && cls.can_succeed_at(static_cast<int64_t>(last)) ? needed_count
                                                                                     : 0;
}

void StateSpace::expand_needed_unanswered(Layer& layer, size_t s, bool allow_combinations,
                                          Layer& next) {
  // This must be a copy and not a reference, because the code below adds states to `layer`, which
  // can reallocate the vector of states.
  const State state = layer.states[s];
  for (size_t i = 0; i < state.pending_count; ++i) {
    const SearchOp& op = ops_[layer.pending[state.pending_begin + i]];
    // Skip rejected increments, because their answers do not reveal which counter value they saw.
    if (op.kind == SearchOp::Kind::kRejected) continue;
    // If `op` saw the counter's current value, no timed-out increment is needed to explain its
    // result.
    if (op.pre == state.value) continue;
    // Find the timed-out increments that could explain the value that `op` saw. For example, if the
    // counter is 3 and `op` read 5, look for +2.
    const auto [low, high] = classes_of(__int128{op.pre} - state.value);
    if (low == high && !allow_combinations) continue;
    const uint32_t* pending = layer.pending.data() + state.pending_begin;
    const bool covered = std::any_of(pending, pending + state.pending_count, [&](uint32_t other) {
      return op.kind == SearchOp::Kind::kIncrement && is_earlier_equivalent(other, pending[i]);
    });
    if (covered) continue;
    bool found = false;
    for (size_t c = low; c < high; ++c) {
      if (!can_apply_unanswered(layer, s, c, state.value)) continue;
      apply_batch_and_op(layer, s, i, {c, 1, kNone}, next);
      found = true;
    }
    if (!found && allow_combinations) add_combinations(layer, s, i, next);
  }
}

// Suppose that the counter is 3, but the next read returned 9. No single timed-out increment adds
// 6, but several together might. This function tries equal increments (2+2+2) and pairs (1+5), and
// adds those that fit to the search. `i` is the read's position in the state's pending list.
void StateSpace::add_combinations(Layer& layer, size_t s, size_t i, Layer& next) {
  // This must be a copy and not a reference, because the code below adds states to `layer`, which
  // can reallocate the vector of states.
  const State state = layer.states[s];
  // Suppose that the counter is 3, but `op` is a read that returned 9. Other increments must have
  // added 6 in between. `missing` is this amount.
  const SearchOp& op = ops_[layer.pending[state.pending_begin + i]];
  const __int128 missing = __int128{op.pre} - state.value;
  for (size_t c = 0; c < classes_.size(); ++c) {
    if (!can_apply_unanswered(layer, s, c, state.value)) continue;
    if (const uint32_t count = count_equal_increments(layer, s, c, missing); count > 0) {
      apply_batch_and_op(layer, s, i, {c, count, kNone}, next);
    }
    const auto [low, high] = classes_of(missing - classes_[c].delta);
    for (size_t c2 = low; c2 < high; ++c2) {
      if (c2 == c || !can_apply_unanswered(layer, s, c2, state.value + classes_[c].delta)) continue;
      apply_batch_and_op(layer, s, i, {c, 1, c2}, next);
    }
  }
}

// Suppose that the counter is 3 in state `s`, but its pending operation number `i` saw 5. `batch`
// holds unanswered increments that add the missing 2. This function applies them, then applies the
// operation, and saves the result as a new state.
void StateSpace::apply_batch_and_op(Layer& layer, size_t s, size_t i, const Batch& batch,
                                    Layer& next) {
  const uint32_t parent = layer.states[s].trail;
  // Convert `i`, a position in this state's list of pending operations, to `p`, an index into the
  // list of all operations (ops_).
  const uint32_t p = layer.pending[layer.states[s].pending_begin + i];
  const bool is_increment = ops_[p].kind == SearchOp::Kind::kIncrement;
  load_scratch(layer, s, is_increment ? i : kNone);
  for (uint32_t n = 0; n < batch.first_count; ++n) apply_unanswered(batch.first_class);
  if (batch.second_class != kNone) apply_unanswered(batch.second_class);
  if (is_increment) {
    apply_read_only_ops();
    apply_increment(p);
  }
  apply_forced_steps();
  // `layer` holds the states that have applied N successful increments, and `next` holds those with
  // N + 1. If this operation was an increment, the new state goes into `next`.
  add_scratch(is_increment ? next : layer, parent);
}

void StateSpace::learn_from_dead_end(const Layer& layer, const State& state) {
  for (size_t i = 0; i < state.pending_count; ++i) {
    const uint32_t p = layer.pending[state.pending_begin + i];
    if (ops_[p].ret == state.earliest_return) ranking_.urge(p);
  }
}

void StateSpace::keep_best_states(Layer& layer, size_t width) {
  if (layer.states.size() <= width) return;
  kept_.clear();
  for (uint32_t s : ranking_.choose(layer, width)) {
    State state = layer.states[s];
    if (!make_room(kept_, state.pending_count, state.candidate_count)) {
      out_of_memory_ = true;
      return;
    }
    const auto pending = layer.pending.begin() + static_cast<ptrdiff_t>(state.pending_begin);
    state.pending_begin = kept_.pending.size();
    kept_.pending.insert(kept_.pending.end(), pending, pending + state.pending_count);
    const auto candidates =
        layer.candidates.begin() + static_cast<ptrdiff_t>(state.candidate_begin);
    state.candidate_begin = kept_.candidates.size();
    kept_.candidates.insert(kept_.candidates.end(), candidates, candidates + state.candidate_count);
    const auto used = layer.used.begin() + static_cast<ptrdiff_t>(s * classes_.size());
    kept_.used.insert(kept_.used.end(), used, used + static_cast<ptrdiff_t>(classes_.size()));
    kept_.states.push_back(state);
  }
  rebuild_table(kept_);
  std::swap(layer, kept_);
}

void StateSpace::write_trail(uint32_t trail, Linearization& order) const {
  const size_t begin = order.size();
  for (uint32_t t = trail; t != 0; t = trails_[t].parent) {
    for (uint32_t i = trails_[t].end; i-- > trails_[t].begin;) order.push_back(trail_ops_[i]);
  }
  std::reverse(order.begin() + static_cast<ptrdiff_t>(begin), order.end());
}

void StateSpace::copy(const Layer& from, Layer& to) {
  const auto room = [&](auto& vector, size_t size) {
    return size <= vector.size() || budget_.make_room(vector, size - vector.size());
  };
  if (room(to.states, from.states.size()) && room(to.pending, from.pending.size()) &&
      room(to.candidates, from.candidates.size()) && room(to.used, from.used.size()) &&
      room(to.slots, from.slots.size())) {
    to = from;
  } else {
    out_of_memory_ = true;
  }
}

void StateSpace::free(Layer& layer) {
  budget_.free(layer.states);
  budget_.free(layer.pending);
  budget_.free(layer.candidates);
  budget_.free(layer.used);
  budget_.free(layer.slots);
}

void StateSpace::reset_trails() {
  trails_.assign(1, Trail{0, 0, 0});
  trail_ops_.clear();
  trail_compact_threshold_ = kTrailThresholdMin;
}

void StateSpace::compact_trails(const std::vector<Layer*>& layers) {
  // This is a garbage collector for the recorded search paths. First mark the paths that are still
  // in use: places[t] = 1 means "keep path t".
  std::vector<uint32_t> places;
  if (!budget_.make_room(places, trails_.size())) return;
  places.assign(trails_.size(), 0);
  for (const Layer* layer : layers) {
    for (const State& state : layer->states) places[state.trail] = 1;
  }
  // If an entry is marked to be kept, mark its parent too. Loop backward, because parents are
  // stored before their children.
  for (size_t t = trails_.size(); t-- > 1;) {
    if (places[t] != 0) places[trails_[t].parent] = 1;
  }
  // Deleting entries from trails_ shifts the remaining ones. Anything that refers to them by index
  // must then be updated. So record each entry's new index in `places`.
  places[0] = 0;
  uint32_t trail_count = 1;
  uint32_t op_count = 0;
  for (size_t t = 1; t < trails_.size(); ++t) {
    if (places[t] == 0) continue;
    const Trail from = trails_[t];
    const auto ops = trail_ops_.begin();
    std::copy(ops + from.begin, ops + from.end, ops + op_count);
    const uint32_t begin = op_count;
    op_count += from.end - from.begin;
    trails_[trail_count] = {places[from.parent], begin, op_count};
    places[t] = trail_count++;
  }
  trails_.resize(trail_count);
  trail_ops_.resize(op_count);
  for (Layer* layer : layers) {
    for (State& state : layer->states) state.trail = places[state.trail];
  }
  budget_.free(places);
  trail_compact_threshold_ = std::max(kTrailThresholdMin, 2 * (trails_.size() + trail_ops_.size()));
}

}  // namespace tally::sim::checker
