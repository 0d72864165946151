// Checks that the server had a valid reason each time that it refused an increment. See
// monotone.cpp for the algorithm.
#include <fmt/format.h>

#include <algorithm>

#include "sim/checker/counters/monotone_solver.h"

namespace tally::sim::checker {

// Returns the index of the first successful operation that left the counter at `h` or higher, or
// completed_count_ if none did.
// REQUIRES: `h` has been converted by height(), like the values that post() returns.
uint32_t MonotoneSolver::first_at_or_above(uint64_t h) const {
  uint32_t low = 0;
  uint32_t high = completed_count_;
  // The successful operations are sorted by counter value, so a binary search works.
  while (low < high) {
    const uint32_t middle = low + (high - low) / 2;
    if (post(middle) < h) {
      low = middle + 1;
    } else {
      high = middle;
    }
  }
  return low;
}

// Fills refusals_ with the refused increments, and guesses why each one was refused. For example,
// "add 1 if the result is from 5 to 10" is refused if the counter is too low or too high. The
// counter only grows, so "too low" is possible only if the initial value is too low. The function
// guesses "too low" whenever that is possible. resolve_refusal_timings() corrects wrong guesses
// later.
//
// If an increment would have succeeded at every value that the counter can reach, its refusal is a
// violation. The function then writes an explanation and returns false.
bool MonotoneSolver::classify_refusals() {
  refusals_.reserve(ops_.rejected.size());
  for (const Rejected& op : ops_.rejected) {
    Refusal refusal{.low = height(is_falling_ ? op.accepted_high : op.accepted_low),
                    .high = height(is_falling_ ? op.accepted_low : op.accepted_high),
                    .invoke = op.invoke,
                    .ret = op.ret,
                    .index = op.index,
                    .timing = Refusal::Timing::kEarly};
    if (op.can_never_succeed() || initial_ > refusal.high) {
      // Suppose that the counter starts at 20 and only grows. Then "add 1, but do not exceed 10" is
      // refused no matter when it runs. Such a refusal is always correct, so there is nothing to
      // check.
      refusal.timing = Refusal::Timing::kAnyTime;
    } else if (initial_ >= refusal.low) {
      if (refusal.high == kHeightMax) return explain_baseless_refusal(refusal);
      refusal.timing = Refusal::Timing::kLate;
    }
    refusals_.push_back(refusal);
  }
  return true;
}

// Computes a deadline for each successful operation, and stores it in deadlines_. The deadline is
// the time by which the operation must have taken effect. For example, a client learns at time 100
// that "add 1, but not above 6" was refused. So the counter had already reached 6, and the
// increment from 5 to 6 must have taken effect by time 100.
//
// Returns false and explains the violation if an operation was invoked after its deadline.
//
// Also fills late_refusals_ with the increments that were refused because the counter was too high.
bool MonotoneSolver::compute_deadlines() {
  late_refusals_.clear();
  for (uint32_t r = 0; r < refusals_.size(); ++r) {
    if (refusals_[r].timing == Refusal::Timing::kLate) late_refusals_.push_back(r);
  }
  std::sort(late_refusals_.begin(), late_refusals_.end(), [&](uint32_t a, uint32_t b) {
    const Refusal& x = refusals_[a];
    const Refusal& y = refusals_[b];
    if (x.high != y.high) return x.high < y.high;
    return x.ret != y.ret ? x.ret > y.ret : a < b;
  });
  deadlines_.assign(completed_count_ + 1, kTimeMax);
  int64_t deadline = kTimeMax;
  int64_t late_deadline = kTimeMax;
  uint32_t late_refusal = 0;
  size_t next = late_refusals_.size();
  // A "too high" refusal proves that the counter was above refusal.high when the refusal returned.
  // This function finds the earliest refusal that proves that the counter was above `h`. If that
  // refusal returned before `deadline`, the function lowers `deadline` to the return time.
  auto apply_refusals_above = [&](uint64_t h) {
    while (next > 0 && refusals_[late_refusals_[next - 1]].high >= h) {
      const Refusal& refusal = refusals_[late_refusals_[--next]];
      if (refusal.ret >= late_deadline) continue;
      late_deadline = refusal.ret;
      late_refusal = late_refusals_[next];
    }
    deadline = std::min(deadline, late_deadline);
  };
  apply_refusals_above(height_after(completed_count_));
  deadlines_[completed_count_] = deadline;
  for (uint32_t p = completed_count_; p-- > 0;) {
    // The counter only grows. So operation `p` is a violation if it started after the counter was
    // known to be higher than the value that `p` saw.
    apply_refusals_above(pre(p));
    if (completed_op(p).invoke > late_deadline) return explain_too_late(p, refusals_[late_refusal]);
    // Suppose that operation `p` read 8 and returned at time 100. The counter only grows, so all
    // operations that saw less than 8 must have taken effect by time 100, too.
    deadline = std::min(deadline, completed_op(p).ret);
    // A refusal can set a deadline, too. If "add 1, but do not exceed 7" was refused at time 100,
    // the counter had reached 7 by then. So all operations that saw less than 7 must have taken
    // effect by time 100.
    apply_refusals_above(height_after(p));
    deadlines_[p] = deadline;
  }
  return true;
}

// An increment with bounds is refused if the new value would lie outside them. This function works
// out for each refused increment whether the value was too low or too high.
Answer MonotoneSolver::resolve_refusal_timings() {
  if (refusals_.empty()) return Answer::kOk;
  for (;;) {
    if (!compute_deadlines()) return Answer::kViolation;
    bool changed = false;
    for (Refusal& refusal : refusals_) {
      if (refusal.timing != Refusal::Timing::kEarly) continue;
      const uint32_t too_low_op_count = refusal.low == 0 ? 0 : first_at_or_above(refusal.low);
      if (refusal.invoke <= deadlines_[too_low_op_count]) continue;
      // The reasoning below is valid only if we know the outcome of every increment. If unanswered_
      // holds any with an unknown outcome, fall back to the slower algorithm (search.h).
      if (!unanswered_.empty()) return Answer::kNotApplicable;
      const bool has_upper_limit = refusal.high != kHeightMax;
      if (!has_upper_limit) {
        // The server may refuse an increment only if the result would be too low or too high. Here,
        // it was not too low, and the client has set no upper limit. So the refusal was wrong.
        explain_refusal_above_min(refusal, too_low_op_count);
        return Answer::kViolation;
      }
      refusal.timing = Refusal::Timing::kLate;
      changed = true;
    }
    if (!changed) return Answer::kOk;
  }
}

// Writes the complete linearization into `order`: inserts the refused increments into `base`, which
// is the order of all other operations. To do this, the function computes the latest time at which
// each operation in `base` can take effect.
//
// A refusal is late if the counter was already above the forbidden values. It is placed at its
// return, after everything that has taken effect by then. A refusal is early if the counter was
// still below the forbidden values. It is placed at its invocation, before everything that can wait
// until then.
void MonotoneSolver::write_with_refusals(const Linearization& base, Linearization& order) const {
  const History& history = *ops_.history;
  std::vector<uint64_t> heights(base.size());  // the height after each operation in `base`
  uint64_t at = initial_;
  for (size_t i = 0; i < base.size(); ++i) {
    const Operation& op = history[base[i]];
    if (op.kind == Operation::Kind::kAdd) {
      at += is_falling_ ? uint64_t{0} - static_cast<uint64_t>(op.delta)
                        : static_cast<uint64_t>(op.delta);
    }
    heights[i] = at;
  }
  std::vector<int64_t> points(base.size(), kTimeMax);
  for (uint32_t r : late_refusals_) {
    // This increment was refused because the counter was too high, so some operation must have
    // raised the counter that far. Find that operation.
    const auto reached = std::upper_bound(heights.begin(), heights.end(), refusals_[r].high);
    // Only a bug in the checker can make this condition true. Continuing is safe, because
    // verify_linearization() double-checks the checker's result later.
    if (reached == heights.end()) continue;
    int64_t& point = points[static_cast<size_t>(reached - heights.begin())];
    point = std::min(point, refusals_[r].ret);
  }
  uint32_t p = completed_count_;
  for (size_t i = base.size(); i-- > 0;) {
    if (p > 0 && completed_op(p - 1).index == base[i]) {
      points[i] = std::min(points[i], completed_op(--p).ret);
    }
    if (i + 1 < base.size()) points[i] = std::min(points[i], points[i + 1]);
  }
  // Says where to insert one refused increment among the other operations, which are sorted by
  // time.
  struct Place {
    int64_t time;
    uint32_t index;
    // Breaks ties when sorting by time: true puts this increment after the other operations with
    // the same time, and false puts it before them.
    bool behind;
  };
  std::vector<Place> places;
  places.reserve(refusals_.size());
  for (const Refusal& refusal : refusals_) {
    const bool early = refusal.timing == Refusal::Timing::kEarly;
    places.push_back({early ? refusal.invoke : refusal.ret, refusal.index, !early});
  }
  std::sort(places.begin(), places.end(), [](const Place& a, const Place& b) {
    if (a.time != b.time) return a.time < b.time;
    return a.behind != b.behind ? b.behind : a.index < b.index;
  });
  order.reserve(order.size() + base.size() + places.size());
  size_t next = 0;
  for (const Place& place : places) {
    while (next < base.size() &&
           (points[next] < place.time || (place.behind && points[next] == place.time))) {
      order.push_back(base[next++]);
    }
    order.push_back(place.index);
  }
  order.insert(order.end(), base.begin() + static_cast<ptrdiff_t>(next), base.end());
}

}  // namespace tally::sim::checker
