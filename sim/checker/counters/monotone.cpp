// Judges a counter that only grows. A counter that only falls is judged in the same way, with its
// value axis turned upside down.
//
// Heights: the code works with heights instead of values. The height of a value v is v + 2^63, as
// an unsigned 64-bit number. If the counter falls, the height is the bitwise complement of that
// number. Heights therefore never decrease over time, and their differences cannot overflow.
//
// The path: the successful operations can only have taken effect in the order of the values from
// which they start. If several start from the same value, reads (gets) come before the increment.
// In this order, the operations form a path from low to high values. Every increment covers the
// range from the value before it to the value after it. If the ranges of two increments overlap, or
// if a read returned a value strictly inside such a range, the history is a violation.
//
// Real time: suppose that operation A had returned before operation B was invoked, but comes after
// B on the path. Then the history is a violation, too. Only reads of the same value may swap
// places.
//
// Gaps: if an operation leaves a lower value than the one from which the next operation on the path
// starts, there is a gap between the two. Unanswered increments, whose outcome is unknown, must
// fill this gap exactly (see fill.h). An increment can only fill a gap if it was invoked by the
// gap's time limit. This limit is the earliest return of all operations that come after the gap.
//
// Refusals: a refusal is a rejected increment. It proves that the value was outside of a forbidden
// interval [low, high] at that moment. Since the value only grows, there are two possibilities:
// - The refusal is early: the value was still below `low`. Then everything that raised the value to
//   `low` or more took effect after the refused increment was invoked.
// - The refusal is late: the value was already above `high`. Then the value had reached high + 1 by
//   the time the refused increment returned. This return is a deadline for all successful
//   operations that start below high + 1. If high + 1 lies in a gap, or above the whole path,
//   unanswered increments must have reached it by the deadline. This is an additional requirement
//   on them, which fill.h calls a stage.
//
// If no increment is unanswered, the solver first assumes that every refusal is early, unless the
// counter starts too high for that. If this contradicts a deadline, the refusal must be late. Its
// own deadline can then force further refusals to be late, so the solver repeats this until nothing
// changes. The result is exact, because every conflict is between two requirements: something took
// effect before a certain return, and something else took effect after a certain invocation. (In
// terms of logic, the requirements are Horn clauses.)
//
// If some increments are unanswered, the solver handles two kinds of refusals. An early refusal
// that contradicts no deadline needs no further attention, and a refusal that can only be late
// becomes a stage. All other cases are left to the search in search.h. The counters of the
// simulator never need this search: all operations on a counter share one bound, on the side
// towards which the counter moves, so every refusal is late.
//
// Bounds of unanswered increments: the solver handles the following cases, and leaves all others to
// the search.
// - An increment that could not succeed even from the initial value never takes effect, so the
//   solver ignores it.
// - An upper bound at or above the end of the last gap has no influence, because the increments
//   that fill a gap never go beyond its end.
// - If all increments share one upper bound that is below the end of a gap, nothing can fill this
//   gap, and the history is a violation.
// - If unanswered increments must take effect after the whole path, they must share one upper
//   bound.
// - A lower bound has no influence if the increment satisfies it even from the initial value.
#include "sim/checker/counters/monotone.h"

#include <algorithm>

#include "sim/checker/counters/monotone_solver.h"

namespace tally::sim::checker {

// Fills unanswered_ with the increments that may or may not have taken effect, for example because
// they timed out. Sorts them by invocation time.
void MonotoneSolver::load_unanswered() {
  unanswered_.reserve(ops_.unanswered.size());
  for (const Unanswered& op : ops_.unanswered) {
    const uint64_t delta = is_falling_ ? uint64_t{0} - static_cast<uint64_t>(op.delta)
                                       : static_cast<uint64_t>(op.delta);
    const uint64_t upper = height(is_falling_ ? op.lower : op.upper);
    const uint64_t lower = height(is_falling_ ? op.upper : op.lower);
    // Skip increments that can never have succeeded. For example, "add 5, but do not exceed 10"
    // always fails on a counter that starts at 8 and only grows.
    if (upper < initial_ || delta > upper - initial_) continue;
    upper_bound_min_ = std::min(upper_bound_min_, upper);
    upper_bound_max_ = std::max(upper_bound_max_, upper);
    can_ignore_lower_bounds_ &= initial_ + delta >= lower;
    unanswered_.push_back({.delta = delta, .invoke = op.invoke, .index = op.index});
  }
  auto before = [](const UnansweredIncrement& a, const UnansweredIncrement& b) {
    return a.invoke != b.invoke ? a.invoke < b.invoke : a.index < b.index;
  };
  if (!std::is_sorted(unanswered_.begin(), unanswered_.end(), before)) {
    std::sort(unanswered_.begin(), unanswered_.end(), before);
  }
}

// Goes through the successful operations in the order of their values, and collects the gaps
// between them. There is a gap where an operation starts from a higher value than the previous one
// left. Returns false and explains the violation in the following cases:
// - Two operations cannot both be right, because the ranges of values that they cover overlap.
// - There is a gap, but no increment with an unknown outcome that could fill it.
// - An operation returned before another one was invoked, but comes after it in the order of
//   values.
bool MonotoneSolver::find_gaps() {
  uint64_t at = initial_;
  // Of the operations visited so far, `last_invoked_op` is the one that began last, and
  // `invoke_max` is the time at which it began.
  int64_t invoke_max = kTimeMin;
  uint32_t last_invoked_op = 0;
  for (uint32_t p = 0; p < completed_count_; ++p) {
    const Completed& op = completed_op(p);
    if (pre(p) < at) return explain_overlap(p);
    if (pre(p) > at) {
      if (unanswered_.empty()) return explain_unfillable_gap(p, at);
      gaps_.push_back({.completed_op = p, .from = at, .to = pre(p)});
    }
    // Suppose that one read returned 7, and a read that started afterwards returned 5. That is
    // impossible, because the counter only grows. Report such a violation here.
    //
    // Reads of the same value may take effect in any order. They are sorted by start time, so they
    // never trigger this check among themselves.
    if (op.ret < invoke_max) return explain_order(last_invoked_op, p);
    if (op.invoke > invoke_max) {
      invoke_max = op.invoke;
      last_invoked_op = p;
    }
    at = post(p);
  }
  return true;
}

// Adds the requirements (stages) within one gap to stages_. A gap is a range of values that the
// successful operations skip: for example, one operation leaves the value 3, and the next one
// starts from 7. Increments with an unknown outcome must then have raised the counter from 3 to 7.
// In addition, another increment may have been refused, and this can prove that the counter had
// already reached 5 by a certain time. The result is a stage: the increments with an unknown
// outcome must have raised the counter to 5 by this time.
//
// The function creates the stages from the highest value to the lowest. `deadline` is the time by
// which the counter must have reached the end of the gap. late_refusals_ contains the refused
// increments that can lead to a stage, sorted by value. The function begins with the element before
// `*next_late`, and lowers `*next_late` for each element that it has handled.
void MonotoneSolver::add_refusal_stages(const Gap& gap, int64_t deadline, size_t* next_late) {
  // True if `gap` comes after the last successful operation.
  const bool at_end = gap.completed_op == completed_count_;
  // Skip the refusals that prove that the counter had reached at least `gap.to`. The caller has
  // already lowered `deadline` to account for them. The exception is the gap after the last
  // successful operation: there, the caller has not handled any refusals, so skip none.
  while (!at_end && *next_late > 0 &&
         refusals_[late_refusals_[*next_late - 1]].high + 1 >= gap.to) {
    --*next_late;
  }
  while (*next_late > 0 && refusals_[late_refusals_[*next_late - 1]].high >= gap.from) {
    const Refusal& refusal = refusals_[late_refusals_[--*next_late]];
    // Skip redundant checks. If the counter must reach 7 by time 10, there is no need to also check
    // that it reaches 5 by time 20.
    if (refusal.ret >= deadline && !stages_.empty()) continue;
    deadline = refusal.ret;
    // Record the minimum value that the counter must have had when the client learned of the
    // refusal. For example, if "add 1, but do not exceed 5" was refused, the counter was at least
    // 5. At 4 or less, the increment would have succeeded.
    stages_.push_back({.from = gap.from,
                       .low = refusal.high + 1,
                       .high = gap.to,
                       .deadline = deadline,
                       .completed_op = gap.completed_op});
  }
}

// Finds the rises of the counter that must have come from unanswered increments, and stores them in
// stages_. For example, one operation leaves the value 5, and the next one reads 8. Or, instead of
// the read, "add 1, but not above 8" is refused, which also shows that the counter has reached 8.
//
// Each rise gets a deadline. If the read of 8 returned at time 100, then the rise to 8 and all
// earlier rises were complete by time 100. So the function works from the last rise to the first.
Answer MonotoneSolver::plan_stages() {
  size_t next_late = late_refusals_.size();
  const uint64_t top = height_after(completed_count_);
  // Suppose that "add 1, but do not exceed 10" was refused, although no successful operation raised
  // the counter above 7. Then unanswered increments must have raised it to at least 10.
  if (!late_refusals_.empty() && refusals_[late_refusals_.back()].high >= top) {
    const uint64_t goal = refusals_[late_refusals_.back()].high + 1;
    uint64_t ceiling = goal;
    if (!unanswered_.empty()) {
      if (upper_bound_min_ != upper_bound_max_) return Answer::kNotApplicable;
      if (upper_bound_max_ < goal) {
        explain_out_of_reach(refusals_[late_refusals_.back()]);
        return Answer::kViolation;
      }
      ceiling = upper_bound_max_;
    }
    add_refusal_stages({.completed_op = completed_count_, .from = top, .to = ceiling}, kTimeMax,
                       &next_late);
  }
  int64_t deadline = kTimeMax;
  uint32_t p = completed_count_;
  for (size_t g = gaps_.size(); g-- > 0;) {
    const Gap& gap = gaps_[g];
    while (p > gap.completed_op) deadline = std::min(deadline, completed_op(--p).ret);
    int64_t gap_deadline = deadline;
    if (!deadlines_.empty()) {
      gap_deadline = std::min(gap_deadline, deadlines_[gap.completed_op + 1]);
    }
    for (size_t i = next_late; i-- > 0 && refusals_[late_refusals_[i]].high + 1 >= gap.to;) {
      gap_deadline = std::min(gap_deadline, refusals_[late_refusals_[i]].ret);
    }
    stages_.push_back({.from = gap.from,
                       .low = gap.to,
                       .high = gap.to,
                       .deadline = gap_deadline,
                       .completed_op = gap.completed_op});
    add_refusal_stages(gap, gap_deadline, &next_late);
  }
  std::reverse(stages_.begin(), stages_.end());
  return check_bounds();
}

// Returns kOk, or kNotApplicable if increments that timed out have conditions (such as "do not
// exceed 10") that are too complex for this class. The slower algorithm in search.h then takes
// over.
Answer MonotoneSolver::check_bounds() const {
  if (stages_.empty() || unanswered_.empty()) return Answer::kOk;
  // This solver does not support lower bounds such as "add 1 only if the result is at least 5".
  // Give up if one could matter for an increment whose outcome is unknown.
  if (!can_ignore_lower_bounds_) return Answer::kNotApplicable;
  // An increment may have an upper bound, as in "add 1, but do not exceed 10". We can ignore these
  // bounds if the unanswered increments never have to raise the counter above the lowest bound.
  if (gaps_.empty() || gaps_.back().to <= upper_bound_min_) return Answer::kOk;
  // This algorithm can handle a limit such as "do not exceed 10" only if all increments with an
  // unknown outcome have the same limit.
  return upper_bound_min_ == upper_bound_max_ ? Answer::kOk : Answer::kNotApplicable;
}

// Suppose that clients read 5 and then 8, with no successful increment in between. Unanswered
// increments must have added the missing 3. This function finds them and stores them in filling_,
// or explains the failure in why_.
Answer MonotoneSolver::fill() {
  if (stages_.empty()) return Answer::kOk;
  // Look for a simple violation first. Suppose that the counter jumped from 5 to 12, but that every
  // unanswered increment has the condition "do not exceed 10". Then none of them can have taken the
  // counter to 12.
  for (const Stage& stage : stages_) {
    if (!unanswered_.empty() && stage.is_exact() && stage.low > upper_bound_max_) {
      explain_bounds(stage);
      return Answer::kViolation;
    }
  }
  FillFailure failure;
  const Answer answer = fill_stages(stages_, budget_, filling_, failure);
  if (answer == Answer::kViolation) explain_fill(failure);
  if (answer == Answer::kUndecided) explain_undecided(failure);
  return answer;
}

// Works out which increments took effect even though their clients got no reply. Returns
// kNotApplicable if a slower algorithm (search.h) is needed.
Answer MonotoneSolver::fill_stages(const std::vector<Stage>& stages, Budget& budget,
                                   Filling& filling, FillFailure& failure) const {
  // Use the fast algorithm if possible. It requires each increment's amount to be a multiple of all
  // smaller amounts, as with 1, 10 and 100.
  if (is_divisibility_chain(unanswered_)) {
    return fill_chain(stages, unanswered_, budget, filling, failure);
  }
  // fill_any() below needs exact targets, such as "the counter must reach exactly 8". It cannot
  // handle "at least 8".
  const bool all_exact = std::all_of(stages.begin(), stages.end(),
                                     [](const Stage& stage) { return stage.is_exact(); });
  if (!all_exact) return Answer::kNotApplicable;
  return fill_any(stages, unanswered_, budget, filling, failure);
}

// Appends the solver's result to `order`: the counter's operations, in the order in which they took
// effect.
void MonotoneSolver::write(Linearization& order) const {
  Linearization base;
  Linearization& out = refusals_.empty() ? order : base;
  out.reserve(out.size() + completed_count_ + filling_.ops.size());
  size_t stage = 0;
  size_t filler = 0;
  // The counter only grows. So an operation that saw 5 took effect before one that saw 8. Output
  // the successful operations in this order, lowest value first.
  for (uint32_t p = 0; p <= completed_count_; ++p) {
    // Append to `out` any unanswered increments that took effect between the previous successful
    // operation and this one.
    for (; stage < stages_.size() && stages_[stage].completed_op == p; ++stage) {
      for (; filler < filling_.ends[stage]; ++filler) out.push_back(filling_.ops[filler]);
    }
    if (p < completed_count_) out.push_back(completed_op(p).index);
  }
  // The result must list the refused increments too, although they did not change the counter. The
  // loop above left them out, so add them now.
  if (!refusals_.empty()) write_with_refusals(base, order);
}

Answer solve_monotone(const CounterOps& ops, Budget& budget, Linearization& order,
                      Explanation& why) {
  return MonotoneSolver(ops, budget, why).solve(order);
}

}  // namespace tally::sim::checker
