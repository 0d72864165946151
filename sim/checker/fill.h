// Finds out which ambiguous increments (increments with an unknown outcome) took effect on a
// counter that only grows.
//
// The successful operations on such a counter have a known order, and each of them starts from a
// known value. If an operation starts from a higher value than the one that the previous operation
// left, there is a gap between the two values. Ambiguous increments must have filled this gap. For
// example, if one increment returned 5, and the next successful operation is a get that returned 8,
// ambiguous increments must have added 3.
//
// The code describes what the ambiguous increments must have done as a list of stages. Each stage
// is a requirement: the increments must have raised the counter to a value in [low, high] by a
// certain time. Only increments that were invoked by this time limit can have done so. The code
// calls these increments released. The time limits never decrease from stage to stage, so an
// increment that one stage does not use is available to all later stages.
//
// There are two kinds of stages. A gap between two successful operations must be filled exactly, so
// its stage has low == high. A rejected increment can prove that the counter had reached at least a
// certain value by some time. Its stage allows this value and all greater ones, up to the end of
// the gap.
//
// The code stores all values as heights. The height of a value is an unsigned 64-bit number, and
// greater values have greater heights. The comment at the top of monotone.cpp defines heights
// exactly.
#pragma once

#include <cstdint>
#include <vector>

#include "sim/checker/budget.h"
#include "sim/checker/model.h"

namespace tally::sim::checker {

// A rise of the counter that no successful operation explains. For example, a read returns 5, and
// the next successful operation is a read that returns 8 at time 100. The missing 3 must come from
// increments whose clients got no answer, and must have been added by time 100.
//
// `from`, `low` and `high` are counter values, converted so that even a falling counter appears to
// rise (see MonotoneSolver::height()).
struct Stage {
  // The counter's value before it rose, as the previous successful operation left it.
  uint64_t from;
  // The counter must reach a value between `low` and `high`, both inclusive. The two are equal if
  // the exact value is known, for example because a read returned it.
  uint64_t low;
  uint64_t high;
  // The time by which the counter must have reached a value between `low` and `high`. Only
  // increments that were invoked by this time can have helped it to get there.
  int64_t limit;
  // Says where the counter must rise, as a position among the successful operations, which are
  // sorted by counter value. For example, 3 means between the third and the fourth operation.
  uint32_t item;

  bool is_exact() const { return low == high; }
};

// An increment with an unknown outcome. It may explain why the counter's value jumped between two
// successful operations.
struct PoolOp {
  uint64_t delta;  // always positive, because the signs are reversed if the counter falls
  int64_t invoke;
  uint32_t index;  // position in the history
};

// The result of fill_chain() and fill_any(). If the counter has risen by more than the answered
// increments add up to, these functions choose unanswered increments that make up the difference.
// For a difference of 3, for example, they could choose an increment by 1 and an increment by 2.
struct Filling {
  // The increments that explain the rises of the counter, in the order in which they take effect.
  // Each element is the position of an increment in the history.
  std::vector<uint32_t> ops;
  // Divides `ops` among the stages, which are the rises of the counter that had to be explained.
  // ends[i] is the position in `ops` just after the last increment of stage i. For example, {2, 3}
  // means that stage 0 uses ops[0] and ops[1], and stage 1 uses ops[2].
  std::vector<uint32_t> ends;
};

// Says where fill_chain() or fill_any() has failed. `stage` is a position in their argument
// `stages`, which lists the values that the counter must have reached by certain times.
// - If the function returned kViolation, no choice of increments satisfies this stage together with
//   all earlier ones.
// - If it returned kUndecided, it ran out of its budget at this stage.
struct FillFailure {
  uint32_t stage = 0;
};

// Returns true if each delta in `pool` divides the next larger one, as with 1, 10 and 100. This
// includes the case that all deltas are equal. The fast function fill_chain() works only for such
// deltas.
bool is_divisibility_chain(const std::vector<PoolOp>& pool);

// Finds out which increments in `pool` took effect, although their clients never learned the
// outcome. The chosen increments must satisfy all stages. A stage is a requirement: the increments
// must have raised the counter to a certain value by a certain time.
//
// The function returns kOk and sets `filling`, or returns kViolation or kUndecided and sets
// `failure`. It is fast, but works only if the deltas divide one another. Every alternative that it
// examines costs one state, which is the unit of the budget.
//
// REQUIRES: is_divisibility_chain(pool); `pool` is sorted by (invoke, index); the time limits of
// the stages never decrease.
Answer fill_chain(const std::vector<Stage>& stages, const std::vector<PoolOp>& pool, Budget& budget,
                  Filling& filling, FillFailure& failure);

// A slower version of fill_chain() that works for any deltas, even if they do not divide one
// another, such as 3 and 5. It tries combinations of the unanswered increments in `pool`, until one
// explains all the rises of the counter in `stages`. Sets `filling` if it succeeds, and otherwise
// `failure`.
//
// REQUIRES: every stage ends at an exactly known value (low == high); `pool` is sorted by (invoke,
// index); the time limits of the stages never decrease.
Answer fill_any(const std::vector<Stage>& stages, const std::vector<PoolOp>& pool, Budget& budget,
                Filling& filling, FillFailure& failure);

}  // namespace tally::sim::checker
