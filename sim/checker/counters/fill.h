// Finds out which unanswered increments (increments with an unknown outcome) took effect on a
// counter that only grows.
//
// The successful operations on such a counter have a known order, and each of them starts from a
// known value. If an operation starts from a higher value than the one that the previous operation
// left, there is a gap between the two values. Unanswered increments must have filled this gap. For
// example, if one increment returned 5, and the next successful operation is a get that returned 8,
// unanswered increments must have added 3.
//
// The code describes what the unanswered increments must have done as a list of stages. Each stage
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

#include "sim/checker/orders/budget.h"
#include "sim/checker/orders/model.h"

namespace tally::sim::checker {

// A rise of the counter that unanswered increments must explain. For example, a client reads 5 and
// later reads 8, with no successful increment in between. A Stage holds the old value, the new
// value, and the time by which the rise must have happened. The values are converted to unsigned
// ("heights", see above).
struct Stage {
  // The last known value of the counter: the result of the previous successful operation, or the
  // initial value if there was none.
  uint64_t from;
  // The inclusive range of allowed values for the counter. For example, "between 5 and 8" is
  // low = 5 and high = 8. "Exactly 8" sets both to 8.
  uint64_t low;
  uint64_t high;
  // Suppose that the counter rose from 5 to 8, and a read returned the 8 at time 100. Then only
  // increments that were invoked by time 100 can have caused the rise. `deadline` is this time: the
  // latest moment at which the rise can have happened.
  int64_t deadline;
  // The position of this Stage in the history, given as the number of successful operations that
  // come before it.
  uint32_t completed_op;

  bool is_exact() const { return low == high; }
};

// An increment whose outcome is unknown, for example because it timed out. The checker is free to
// decide whether it took effect. If an increment by 3 timed out, and reads show that the counter
// went from 5 to 8, the checker can assume that it did.
struct UnansweredIncrement {
  uint64_t delta;  // always positive, because the signs are reversed if the counter falls
  int64_t invoke;
  uint32_t index;  // position in the history
};

// If a client gets no answer to an increment, the increment may or may not have taken effect. The
// checker works out which of these increments did. This struct holds the result.
struct Filling {
  // The increments that got no answer but still took effect, in the order of execution. Each
  // element is an index into the history.
  std::vector<uint32_t> ops;
  // `ops` holds several lists back to back, one for each Stage. This vector says where each list
  // ends. For example, {2, 5} means the index ranges [0, 2) and [2, 5).
  std::vector<uint32_t> ends;
};

// Says where fill_chain() or fill_any() failed.
struct FillFailure {
  // The first rise of the counter that the checker could not explain with unanswered increments, as
  // an index into `stages`. With kViolation, no choice of increments explains both this rise and
  // all earlier ones.
  uint32_t stage = 0;
};

// Returns true if each delta in `unanswered` divides all larger ones, as with 1, 10 and 100. This
// includes the case that all deltas are equal. The fast function fill_chain() works only for such
// deltas.
bool is_divisibility_chain(const std::vector<UnansweredIncrement>& unanswered);

// Finds out which increments in `unanswered` took effect, although their clients never learned the
// outcome. The chosen increments must satisfy all stages. A stage is a requirement: the increments
// must have raised the counter to a certain value by a certain time.
//
// The function returns kOk and sets `filling`, or returns kViolation or kUndecided and sets
// `failure`. It is fast, but works only if the deltas divide one another. Every alternative that it
// examines costs one state, which is the unit of the budget.
//
// REQUIRES: is_divisibility_chain(unanswered); `unanswered` is sorted by (invoke, index); the time
// limits of the stages never decrease.
Answer fill_chain(const std::vector<Stage>& stages,
                  const std::vector<UnansweredIncrement>& unanswered, Budget& budget,
                  Filling& filling, FillFailure& failure);

// Finds out which of the unanswered increments in `unanswered` took effect. Each element of
// `stages` says that the counter went from one value to a higher one by a certain time. The
// function chooses increments that add up to each of these differences. For example, if the counter
// went from 10 to 18, and `unanswered` holds increments by 3 and by 5, both took effect.
//
// The function accepts increments of any size. fill_chain() is faster, but needs sizes that divide
// one another. Both report their results in the same way.
//
// REQUIRES:
// - Each element of `stages` names one exact value to reach (low == high).
// - `stages` is sorted by `deadline`.
// - `unanswered` is sorted by `invoke`. Increments with the same `invoke` are sorted by `index`.
Answer fill_any(const std::vector<Stage>& stages,
                const std::vector<UnansweredIncrement>& unanswered, Budget& budget,
                Filling& filling, FillFailure& failure);

}  // namespace tally::sim::checker
