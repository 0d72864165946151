#include "sim/checker/counters/load.h"

#include <fmt/format.h>

#define XXH_INLINE_ALL
#include <xxhash.h>

#include <algorithm>

#include "core/check.h"
#include "sim/checker/counters/explain.h"

namespace tally::sim::checker {
namespace {

using Wide = __int128;  // large enough for every sum and difference of two 64-bit values

// A hash table that gives each counter name an ID (0, 1, 2, ...). IDs are assigned in order of
// first appearance, so they do not depend on the hash function.
class NameTable {
 public:
  NameTable() : slots_(64, kEmpty) {}

  // Returns the ID (0, 1, 2, ...) of the counter that the operation history[index] uses. A counter
  // that appears for the first time gets the next free ID.
  uint32_t number_of(const History& history, uint32_t index) {
    const std::string& name = history[index].counter;
    if (!first_op_indexes_.empty() && history[first_op_indexes_[last_]].counter == name) {
      return last_;
    }
    if (2 * first_op_indexes_.size() >= slots_.size()) grow(history);
    size_t slot = hash(name) & (slots_.size() - 1);
    while (slots_[slot] != kEmpty && history[first_op_indexes_[slots_[slot]]].counter != name) {
      slot = (slot + 1) & (slots_.size() - 1);
    }
    if (slots_[slot] == kEmpty) {
      slots_[slot] = static_cast<uint32_t>(first_op_indexes_.size());
      first_op_indexes_.push_back(index);
    }
    last_ = slots_[slot];
    return last_;
  }

  size_t size() const { return first_op_indexes_.size(); }

 private:
  static constexpr uint32_t kEmpty = ~uint32_t{0};

  static uint64_t hash(const std::string& name) { return XXH3_64bits(name.data(), name.size()); }

  void grow(const History& history) {
    slots_.assign(2 * slots_.size(), kEmpty);
    for (uint32_t number = 0; number < first_op_indexes_.size(); ++number) {
      size_t slot = hash(history[first_op_indexes_[number]].counter) & (slots_.size() - 1);
      while (slots_[slot] != kEmpty) slot = (slot + 1) & (slots_.size() - 1);
      slots_[slot] = number;
    }
  }

  // The slots of the hash table. Each slot holds a counter's ID, or kEmpty. The size of the table
  // is a power of two, and at most half of the slots are in use.
  std::vector<uint32_t> slots_;
  // For each counter, the index of the first operation that mentions it. Storing this index is
  // cheaper than storing a copy of the counter's name.
  std::vector<uint32_t> first_op_indexes_;
  // The ID of the counter that was looked up last. Consecutive operations often use the same
  // counter, so trying this one first often saves computing a hash.
  uint32_t last_ = 0;
};

// Clamps `value` to the range of a 64-bit integer.
int64_t saturate(Wide value) {
  return static_cast<int64_t>(std::clamp<Wide>(value, kTimeMin, kTimeMax));
}

// Prepares one counter's operations for checking, by sorting them into three lists in `ops`:
// successful, rejected, and those with an unknown outcome.
class Loader {
 public:
  Loader(const History& history, const CheckOptions& options, CounterOps& ops, Explanation& why)
      : history_(history), options_(options), ops_(ops), why_(why) {}

  // Converts history_[index] into the checker's internal format. Returns false if this operation
  // alone proves that the server gave a wrong answer.
  bool load(uint32_t index) {
    const Operation& op = history_[index];
    switch (op.status) {
      case Operation::Status::kFailed: return true;
      case Operation::Status::kUnknown: load_unanswered(index); return true;
      case Operation::Status::kRejected: return load_rejected(index);
      case Operation::Status::kOk: return load_completed(index);
    }
    return true;
  }

 private:
  int64_t widened_invoke(const Operation& op) const {
    return saturate(Wide{op.invoke_ns} - options_.max_clock_error_ns);
  }
  int64_t widened_return(const Operation& op) const {
    return saturate(Wide{op.return_ns.value_or(kTimeMax)} + options_.max_clock_error_ns);
  }
  static int64_t lower_of(const Operation& op) { return op.lower.value_or(kValueMin); }
  static int64_t upper_of(const Operation& op) { return op.upper.value_or(kValueMax); }

  // Records the sign of an increment's delta. Counters with only positive or only negative deltas
  // can be judged by a faster algorithm.
  void note_sign(int64_t delta) {
    ops_.has_positive |= delta > 0;
    ops_.has_negative |= delta < 0;
  }

  // Reports that the answer to the operation history[index] is impossible, with the explanation
  // `text`. Always returns false, so that callers can write `return fail(...)`.
  bool fail(uint32_t index, std::string text) {
    why_.text = std::move(text);
    why_.blame(index);
    why_.contradictory = true;
    return false;
  }

  bool load_completed(uint32_t index) {
    const Operation& op = history_[index];
    const int64_t delta = op.kind == Operation::Kind::kAdd ? op.delta : 0;
    const Wide pre = Wide{op.value} - delta;
    // We computed the counter's previous value, `pre`, by subtracting the increment from the
    // result. If `pre` does not fit into 64 bits, no counter can have held it, so the result is
    // wrong.
    if (pre < kValueMin || pre > kValueMax) {
      return fail(index, fmt::format("Counter {}: {} is impossible, because the value before it "
                                     "would not fit into 64 bits.",
                                     checker::quoted(op.counter), describe(op)));
    }
    if (op.kind == Operation::Kind::kAdd && (op.value < lower_of(op) || op.value > upper_of(op))) {
      return fail(index,
                  fmt::format("Counter {}: {} succeeded with a result outside its own bounds "
                              "{}.",
                              checker::quoted(op.counter), describe(op), describe_bounds(op)));
    }
    note_sign(delta);
    ops_.completed.push_back({.pre = static_cast<int64_t>(pre),
                              .post = op.value,
                              .invoke = widened_invoke(op),
                              .ret = widened_return(op),
                              .index = index});
    return true;
  }

  // Records what a rejected increment proves about the counter's value. For example, if "add 5, but
  // do not exceed 20" was rejected, the counter must have been above 15.
  bool load_rejected(uint32_t index) {
    const Operation& op = history_[index];
    // Even an increment without bounds can be rejected, if its result would overflow 64 bits.
    const Wide low = std::max<Wide>(Wide{lower_of(op)} - op.delta, kValueMin);
    const Wide high = std::min<Wide>(Wide{upper_of(op)} - op.delta, kValueMax);
    // If this increment is allowed at every possible value of the counter, the server was wrong to
    // reject it. Report a violation.
    if (low == kValueMin && high == kValueMax) {
      return fail(index, fmt::format("Counter {}: {} was refused, but it should have succeeded at "
                                     "every possible value of the counter.",
                                     checker::quoted(op.counter), describe(op)));
    }
    Rejected rejected{.accepted_low = 1,
                      .accepted_high = 0,
                      .invoke = widened_invoke(op),
                      .ret = widened_return(op),
                      .index = index};
    if (low <= high) {
      rejected.accepted_low = static_cast<int64_t>(low);
      rejected.accepted_high = static_cast<int64_t>(high);
    }
    ops_.rejected.push_back(rejected);
    return true;
  }

  void load_unanswered(uint32_t index) {
    const Operation& op = history_[index];
    // The client never got a result for this operation, so the operation only matters if it may
    // have changed the counter. A read (get) or an increment by 0 cannot have done that, so ignore
    // it.
    if (op.kind == Operation::Kind::kGet || op.delta == 0) return;
    // The lower bound is above the upper bound. No value satisfies both, so this increment can
    // never succeed.
    if (lower_of(op) > upper_of(op)) return;
    note_sign(op.delta);
    ops_.unanswered.push_back({.delta = op.delta,
                               .lower = lower_of(op),
                               .upper = upper_of(op),
                               .invoke = widened_invoke(op),
                               .index = index});
  }

  const History& history_;
  const CheckOptions& options_;
  CounterOps& ops_;
  Explanation& why_;
};

}  // namespace

void CounterOps::clear() {
  completed.clear();
  rejected.clear();
  unanswered.clear();
  has_positive = false;
  has_negative = false;
}

Grouping group_by_counter(const History& history) {
  CHECK(history.size() < ~uint32_t{0}, "{} operations", history.size());
  const uint32_t op_count = static_cast<uint32_t>(history.size());
  Grouping grouping;
  NameTable names;
  std::vector<uint32_t> number_by_op(op_count);
  for (uint32_t i = 0; i < op_count; ++i) {
    number_by_op[i] = names.number_of(history, i);
    const Operation& op = history[i];
    const bool unknown = op.status == Operation::Status::kUnknown;
    grouping.answered_count += !unknown && op.status != Operation::Status::kFailed;
    grouping.unknown_count += unknown;
    grouping.unanswered_count += unknown && op.kind == Operation::Kind::kAdd && op.delta != 0;
  }

  grouping.starts.assign(names.size() + 1, 0);
  for (uint32_t number : number_by_op) ++grouping.starts[number + 1];
  for (size_t i = 1; i < grouping.starts.size(); ++i) grouping.starts[i] += grouping.starts[i - 1];
  std::vector<uint32_t> cursors(grouping.starts.begin(), grouping.starts.end() - 1);
  grouping.order.resize(op_count);
  for (uint32_t i = 0; i < op_count; ++i) grouping.order[cursors[number_by_op[i]]++] = i;
  return grouping;
}

Answer load_counter(const History& history, const CheckOptions& options, const Grouping& grouping,
                    size_t counter, CounterOps& ops, Explanation& why) {
  ops.clear();
  ops.history = &history;
  ops.initial = options.initial;
  const uint32_t begin = grouping.starts[counter];
  const uint32_t end = grouping.starts[counter + 1];
  ops.name = history[grouping.order[begin]].counter;
  ops.completed.reserve(end - begin);
  Loader loader(history, options, ops, why);
  for (uint32_t i = begin; i < end; ++i) {
    if (!loader.load(grouping.order[i])) return Answer::kViolation;
  }
  return Answer::kOk;
}

}  // namespace tally::sim::checker
