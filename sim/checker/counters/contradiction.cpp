#include "sim/checker/counters/contradiction.h"

#include <algorithm>

#include "sim/checker/counters/monotone.h"
#include "sim/checker/counters/search.h"

namespace tally::sim::checker {
namespace {

// The maximum number of operations among which find() looks for a contradiction. With more
// operations, the search would take too long, so find() gives up at once and returns an empty list.
constexpr size_t kConsideredMax = 1000;
// The maximum number of search states that one call of find() may visit. This limits the call to
// about a tenth of a second.
constexpr uint64_t kStatesMax = 30'000;
constexpr uint64_t kStatesPerTryMax = 2'000;
constexpr uint64_t kMemoryBytesMax = uint64_t{64} << 20;

// Finds a small set of operations that contradict each other. Each instance can be used for only
// one call of find().
class ContradictionFinder {
 public:
  ContradictionFinder(const CounterOps& ops, size_t beam_width)
      : ops_(ops), beam_width_(beam_width) {}

  // Returns a small set of operations whose answers contradict each other, or an empty list if none
  // is found. Only answers given at or before `time` count.
  std::vector<uint32_t> find(int64_t time) {
    std::vector<uint32_t> found;
    for (const Completed& op : ops_.completed) {
      if (op.ret <= time) found.push_back(op.index);
    }
    for (const Rejected& op : ops_.rejected) {
      if (op.ret <= time) found.push_back(op.index);
    }
    std::sort(found.begin(), found.end());
    if (found.empty() || found.size() > kConsideredMax || !contradict(found)) return {};
    // `found` contains a contradiction, but usually also many irrelevant operations. So try
    // removing a chunk of operations, and leave it out if the contradiction remains. Repeat with
    // smaller and smaller chunks.
    for (size_t chunk = found.size(); chunk > 0; chunk /= 2) {
      for (size_t begin = 0; begin < found.size();) {
        const auto first = found.begin() + static_cast<ptrdiff_t>(begin);
        const auto last = first + static_cast<ptrdiff_t>(std::min(chunk, found.size() - begin));
        std::vector<uint32_t> rest(found.begin(), first);
        rest.insert(rest.end(), last, found.end());
        if (contradict(rest)) {
          found = std::move(rest);
        } else {
          begin += chunk;
        }
      }
    }
    return found;
  }

 private:
  // Returns true if the operations in `kept` provably contradict each other. For example, on a
  // counter that only grows, two increments by 1 cannot both return 5.
  // REQUIRES: `kept` is sorted.
  bool contradict(const std::vector<uint32_t>& kept) {
    if (kept.empty() || states_left_ == 0) return false;
    // Find out whether the operations in `kept` contradict each other on their own. To take all
    // other operations out of the picture, pretend that they never got an answer. Then run the
    // checker again.
    build_reduced_history(kept);
    CheckOptions options;
    options.budget = std::min(states_left_, kStatesPerTryMax);
    options.memory_bytes = kMemoryBytesMax;
    Linearization unused_order;
    Explanation unused_why;
    Answer answer = Answer::kNotApplicable;
    if (!reduced_history_.has_positive || !reduced_history_.has_negative) {
      Budget budget(options);
      answer = solve_monotone(reduced_history_, budget, unused_order, unused_why);
      charge_work(budget);
    }
    if (answer == Answer::kNotApplicable) {
      Budget budget(options);
      answer = decide_by_search(reduced_history_, beam_width_, budget);
      charge_work(budget);
    }
    return answer == Answer::kViolation;
  }

  // This class checks the history many times, which could take very long. So all checks share one
  // limit on work. Call this function after each check to count its work towards that limit.
  void charge_work(const Budget& budget) {
    constexpr uint64_t kOpsPerState = 16;
    const uint64_t op_count =
        reduced_history_.completed.size() + reduced_history_.unanswered.size();
    // Unanswered increments slow down every step of the search. So the more there are,
    // the more each step counts towards the limit on work.
    const uint64_t weight = 1 + reduced_history_.unanswered.size() / kOpsPerState;
    const uint64_t cost = 10 + op_count / kOpsPerState + budget.spent_count() * weight;
    states_left_ -= std::min(states_left_, cost);
  }

  // Copies the history into reduced_history_, but with results only for the operations in `kept`.
  // This lets the caller test whether those results alone cause a violation.
  void build_reduced_history(const std::vector<uint32_t>& kept) {
    reduced_history_.clear();
    reduced_history_.history = ops_.history;
    reduced_history_.name = ops_.name;
    reduced_history_.initial = ops_.initial;
    int64_t ret_max = kTimeMin;
    auto is_kept = [&](uint32_t index) {
      return std::binary_search(kept.begin(), kept.end(), index);
    };
    for (const Completed& op : ops_.completed) {
      if (!is_kept(op.index)) continue;
      reduced_history_.completed.push_back(op);
      ret_max = std::max(ret_max, op.ret);
      note_sign(op.is_increment(), op.post > op.pre);
    }
    // A rejected increment does not change the counter, so leaving it out cannot affect any other
    // answer. Copy only those that the caller wants to keep.
    for (const Rejected& op : ops_.rejected) {
      if (!is_kept(op.index)) continue;
      reduced_history_.rejected.push_back(op);
      ret_max = std::max(ret_max, op.ret);
    }
    // A successful increment that is not in `kept` may still have changed the counter. So copy it,
    // but without its answer.
    for (const Completed& op : ops_.completed) {
      // The operations that we are checking had all finished by the time `ret_max`. An increment
      // that started later cannot have affected them, so skip it.
      if (!op.is_increment() || op.invoke > ret_max || is_kept(op.index)) continue;
      const Operation& original = (*ops_.history)[op.index];
      reduced_history_.unanswered.push_back({.delta = original.delta,
                                             .lower = original.lower.value_or(kValueMin),
                                             .upper = original.upper.value_or(kValueMax),
                                             .invoke = op.invoke,
                                             .index = op.index});
      note_sign(true, op.post > op.pre);
    }
    for (const Unanswered& op : ops_.unanswered) {
      if (op.invoke > ret_max) continue;
      reduced_history_.unanswered.push_back(op);
      note_sign(true, op.delta > 0);
    }
  }

  void note_sign(bool is_increment, bool is_positive) {
    reduced_history_.has_positive |= is_increment && is_positive;
    reduced_history_.has_negative |= is_increment && !is_positive;
  }

  const CounterOps& ops_;
  const size_t beam_width_;
  uint64_t states_left_ = kStatesMax;
  CounterOps reduced_history_;
};

}  // namespace

std::vector<uint32_t> find_contradiction(const CounterOps& ops, int64_t time, size_t beam_width) {
  return ContradictionFinder(ops, beam_width).find(time);
}

}  // namespace tally::sim::checker
