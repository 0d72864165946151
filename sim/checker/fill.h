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

// A rise of the counter that unanswered increments must have caused. For example, if a read returns
// 5 and the next successful operation is a read that returns 8, unanswered increments must have
// added 3.
//
// `from`, `low` and `high` hold counter values plus 2^63, which makes them unsigned. If the counter
// only falls, all bits are then inverted, so that the same code can treat it as a rising counter.
struct Stage {
  // The counter's value before the jump, which is the result of the previous successful operation.
  uint64_t from;
  // The counter must reach a value between `low` and `high`, both inclusive. The two are equal if
  // the exact value is known, for example because a read returned it.
  uint64_t low;
  uint64_t high;
  // The time by which the counter must have reached the required value, for example because a read
  // returned this value then. Increments that were invoked later cannot have helped to reach it.
  int64_t limit;
  // How many successful operations took effect before this change of the counter. For example, 3
  // means that unanswered increments raised the counter between the third and the fourth successful
  // operation.
  uint32_t item;

  bool is_exact() const { return low == high; }
};

// An increment whose client never learned whether it took effect. The checker may use it to explain
// a change of the counter that no successful operation has caused.
struct PoolOp {
  uint64_t delta;  // always positive, because the signs are reversed if the counter falls
  int64_t invoke;
  uint32_t index;  // position in the history
};

// The result of fill_chain() and fill_any(): the unanswered increments that explain the jumps in
// the counter's value.
struct Filling {
  // The increments whose clients got no answer, but which took effect according to the checker.
  // They are listed in the order in which they took effect. Each element is the position of an
  // increment in the history.
  std::vector<uint32_t> ops;
  // Divides `ops` into one group for each jump of the counter, by giving the end of each group. For
  // example, {2, 3} means that ops[0] and ops[1] caused the first jump, and ops[2] the second.
  std::vector<uint32_t> ends;
};

// Says where fill_chain() or fill_any() failed.
struct FillFailure {
  // An index into the list of stages that the function was given.
  // - After kViolation: no choice of increments satisfies this stage and all earlier ones.
  // - After kUndecided: the limit on work or memory was reached at this stage.
  uint32_t stage = 0;
};

// Returns true if each delta in `pool` divides all larger ones, as with 1, 10 and 100. This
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

// Chooses unanswered increments from `pool` that raise the counter as each stage requires, such as
// "from 5 to 8 by time 100". Returns its result like fill_chain(). It is slower, but also accepts
// deltas that do not divide one another, such as 3 and 5.
//
// REQUIRES:
// - Each stage requires one exact value (Stage::is_exact()).
// - The stages' deadlines (Stage::limit) never decrease.
// - `pool` is sorted by invocation time, and then by position in the history.
Answer fill_any(const std::vector<Stage>& stages, const std::vector<PoolOp>& pool, Budget& budget,
                Filling& filling, FillFailure& failure);

}  // namespace tally::sim::checker
