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
// A counter that only falls is handled by the same code: its values are mirrored, so that it
// appears to rise. MonotoneSolver::height() has done this conversion for `from`, `low` and `high`.
struct Stage {
  // The value from which the counter must rise. It is the result of the previous successful
  // operation.
  uint64_t from;
  // The counter must reach a value between `low` and `high`, both inclusive. The two are equal if
  // the exact value is known, for example because a read returned it.
  uint64_t low;
  uint64_t high;
  // The deadline for this rise of the counter, such as the time at which a read returned the higher
  // value. Only increments that were invoked by this time can have contributed to the rise.
  int64_t limit;
  // How many successful operations take effect before this rise of the counter. For example, 3
  // means that the counter rises between the third and the fourth operation.
  uint32_t item;

  bool is_exact() const { return low == high; }
};

// An increment whose client never learned whether it took effect. The checker may use it to explain
// a jump in the counter's value: if one read returned 5 and the next returned 8, such an increment
// may have added the missing 3.
struct PoolOp {
  uint64_t delta;  // always positive, because the signs are reversed if the counter falls
  int64_t invoke;
  uint32_t index;  // position in the history
};

// The result of fill_chain() and fill_any(). If the counter has risen by more than the answered
// increments add up to, these functions choose unanswered increments that make up the difference.
// For a difference of 3, for example, they could choose an increment by 1 and an increment by 2.
struct Filling {
  // The increments that are assumed to have taken effect, although their clients got no answer.
  // They are listed in the order in which they took effect. Each element is the position of an
  // increment in the history.
  std::vector<uint32_t> ops;
  // Says which increments in `ops` explain which rise of the counter. ends[i] is the position in
  // `ops` at which the increments for rise i end. For example, {2, 3} means that ops[0] and ops[1]
  // explain the first rise, and ops[2] explains the second.
  std::vector<uint32_t> ends;
};

// Says which requirement fill_chain() or fill_any() could not meet. These functions choose
// increments to meet a list of requirements, `stages`, such as "the counter reached 8 by time 100".
// `stage` is an index into this list.
// - If the function returned kViolation, no choice of increments meets this requirement together
//   with all earlier ones.
// - If it returned kUndecided, it reached its limit on work or memory at this requirement.
struct FillFailure {
  uint32_t stage = 0;
};

// Returns true if the deltas in `pool` are multiples of each other, such as 1, 10 and 100, or are
// all equal. The fast function fill_chain() works only for such deltas.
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

// Chooses increments from `pool` that explain all the rises of the counter in `stages`, by trying
// combinations of them. Sets `filling` if it succeeds, and otherwise `failure`.
//
// This is slower than fill_chain(), but it also works for deltas that do not divide one another,
// such as 3 and 5.
//
// REQUIRES: every stage ends at an exactly known value (low == high); `pool` is sorted by (invoke,
// index); the time limits of the stages never decrease.
Answer fill_any(const std::vector<Stage>& stages, const std::vector<PoolOp>& pool, Budget& budget,
                Filling& filling, FillFailure& failure);

}  // namespace tally::sim::checker
