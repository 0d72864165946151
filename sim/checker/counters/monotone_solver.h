// Declares MonotoneSolver, which checks the history of a counter that only grows or only falls. See
// monotone.cpp for the algorithm.
#pragma once

#include <cstdint>
#include <string>
#include <vector>

#include "sim/checker/counters/explain.h"
#include "sim/checker/counters/fill.h"
#include "sim/checker/counters/sort.h"
#include "sim/checker/orders/model.h"

namespace tally::sim::checker {

inline constexpr uint64_t kHeightMax = ~uint64_t{0};

// An increment that the server refused, because the new value would have been out of bounds.
struct Refusal {
  // An increment with bounds is refused if the counter is too low or too high. This says which of
  // the two the checker assumes, for a counter that only grows:
  // - kAnyTime: the increment would have been refused no matter when it ran.
  // - kEarly: the increment ran while the counter was still too low.
  // - kLate: it ran when the counter was already too high.
  enum class Timing : uint8_t { kAnyTime, kEarly, kLate };
  // The server accepts this increment only if the counter is currently between `low` and `high`,
  // inclusive. At any other value, the server refuses. Both limits are stored as unsigned numbers
  // (see MonotoneSolver::height()).
  uint64_t low;
  uint64_t high;
  int64_t invoke;
  int64_t ret;
  uint32_t index;
  Timing timing;
};

// A jump in the counter's value that no successful operation explains. For example, an increment
// returned 5, and the next successful operation is a read that returned 8. Increments with an
// unknown outcome must then have added the missing 3.
struct Gap {
  uint32_t completed_op;  // the gap lies directly before this successful operation
  uint64_t from;  // the value that the previous operation left, as a height (an unsigned number)
  uint64_t to;    // the value from which this operation starts, as a height
};

// Checks whether the operations on one counter are linearizable. The counter's value must move in
// only one direction, either up or down. Call solve() only once on each instance.
class MonotoneSolver {
 public:
  MonotoneSolver(const CounterOps& ops, Budget& budget, Explanation& why)
      : ops_(ops), budget_(budget), why_(why), is_falling_(ops.has_negative) {}

  Answer solve(Linearization& order) {
    initial_ = height(ops_.initial);
    completed_count_ = static_cast<uint32_t>(ops_.completed.size());
    sort_completed(ops_.completed, is_falling_, keys_);
    load_unanswered();
    if (!find_gaps()) return Answer::kViolation;
    if (!classify_refusals()) return Answer::kViolation;
    Answer answer = resolve_refusal_timings();
    if (answer != Answer::kOk) return answer;
    answer = plan_stages();
    if (answer != Answer::kOk) return answer;
    answer = fill();
    if (answer != Answer::kOk) return answer;
    write(order);
    return Answer::kOk;
  }

 private:
  // Some counters only count up, and others only count down. We want one algorithm for both. So
  // this function converts each value to an unsigned "height", which goes up in both cases.
  uint64_t height(int64_t value) const {
    const uint64_t up = static_cast<uint64_t>(value) ^ (uint64_t{1} << 63);
    return is_falling_ ? ~up : up;
  }
  int64_t value_at(uint64_t height) const {
    return static_cast<int64_t>((is_falling_ ? ~height : height) ^ (uint64_t{1} << 63));
  }
  // The solver sorts the successful operations into the order in which they took effect. This
  // function returns the one at index `p`.
  const Completed& completed_op(uint32_t p) const { return ops_.completed[keys_[p].slot]; }
  uint64_t pre(uint32_t p) const { return keys_[p].pre; }
  uint64_t post(uint32_t p) const { return height(completed_op(p).post); }
  // Returns the counter's value after the first `count` successful operations, converted to
  // unsigned by height(). For 0 operations, this is the initial value.
  uint64_t height_after(uint32_t count) const { return count == 0 ? initial_ : post(count - 1); }
  std::string describe_op(uint32_t index) const { return describe((*ops_.history)[index]); }
  const char* direction() const { return is_falling_ ? "falls" : "grows"; }

  // These functions are defined in three files: refusals.cpp handles refused increments,
  // monotone_explain.cpp describes violations in words, and monotone.cpp contains the rest.
  void load_unanswered();
  bool find_gaps();
  bool explain_overlap(uint32_t p);
  bool explain_unfillable_gap(uint32_t p, uint64_t from);
  bool explain_order(uint32_t earlier, uint32_t later);
  bool classify_refusals();
  uint32_t first_at_or_above(uint64_t h) const;
  bool compute_deadlines();
  bool explain_too_late(uint32_t p, const Refusal& refusal);
  Answer resolve_refusal_timings();
  Answer plan_stages();
  void add_refusal_stages(const Gap& gap, int64_t deadline, size_t* next_late);
  Answer check_bounds() const;
  Answer fill();
  uint32_t first_stage_to_report(uint32_t last) const;
  Answer fill_stages(const std::vector<Stage>& stages, Budget& budget, Filling& filling,
                     FillFailure& failure) const;
  void explain_fill(const FillFailure& failure);
  void explain_bounds(const Stage& stage);
  void explain_undecided(const FillFailure& failure);
  std::string describe_goal(const Stage& stage);
  std::string describe_deadline(const Stage& stage);
  std::string describe_start(const Stage& stage);
  void explain_refusal_above_min(const Refusal& refusal, uint32_t too_low_op_count);
  bool explain_baseless_refusal(const Refusal& refusal);
  void explain_out_of_reach(const Refusal& refusal);
  void write(Linearization& order) const;
  void write_with_refusals(const Linearization& base, Linearization& order) const;

  const CounterOps& ops_;
  Budget& budget_;
  Explanation& why_;
  const bool is_falling_;
  // The counter's initial value, mapped to an unsigned number by height(). The solver avoids signed
  // values, because the distance between two of them may not fit into an int64_t.
  uint64_t initial_ = 0;
  uint32_t completed_count_ = 0;
  std::vector<SortKey> keys_;  // one for each successful operation, sorted by value
  // The increments whose outcome is unknown, sorted by invocation time and then by position in the
  // history. Increments that cannot have succeeded are left out.
  std::vector<UnansweredIncrement> unanswered_;
  // An increment can have an upper bound, as in "add 1, but do not exceed 10". These fields hold
  // the lowest and highest such bound among the increments in unanswered_.
  uint64_t upper_bound_min_ = kHeightMax;
  // Like upper_bound_min_, this value is converted by height(), which makes a falling counter look
  // like a rising one.
  uint64_t upper_bound_max_ = 0;
  // True if no unanswered increment can ever fail because of its lower bound. For example, "add 1
  // if the result is at least 5" cannot fail if the counter starts at 5 and only grows.
  bool can_ignore_lower_bounds_ = true;
  std::vector<Gap> gaps_;
  std::vector<Refusal> refusals_;
  // The increments that were refused because the counter was already too high, as indexes into
  // refusals_. Sorted by Refusal::high.
  std::vector<uint32_t> late_refusals_;
  // deadlines_[p] is the time by which the first p successful operations (see completed_op()) must
  // have taken effect. It is used to check whether an increment was rightly refused, so it is empty
  // if none was refused.
  std::vector<int64_t> deadlines_;
  std::vector<Stage> stages_;
  Filling filling_;
};

}  // namespace tally::sim::checker
