// The data types that the algorithms of the history checker share: the operations of one counter,
// and an algorithm's verdict on them. This header is internal to sim/checker.
//
// load.h converts a history into these types. It extends the time interval of each operation by the
// maximum clock error (CheckOptions::max_clock_error_ns) on both sides. It leaves out all
// operations that say nothing about the counter's value. These are the failed operations, and three
// kinds of operations with an unknown outcome: reads (gets), increments by 0, and increments that
// no value allows, because their lower bound is above their upper bound.
#pragma once

#include <cstdint>
#include <limits>
#include <string>
#include <string_view>
#include <vector>

#include "core/counter/history.h"
#include "sim/checker/checker.h"

namespace tally::sim::checker {

inline constexpr int64_t kTimeMin = std::numeric_limits<int64_t>::min();
inline constexpr int64_t kTimeMax = std::numeric_limits<int64_t>::max();
inline constexpr int64_t kValueMin = std::numeric_limits<int64_t>::min();
inline constexpr int64_t kValueMax = std::numeric_limits<int64_t>::max();

// A successful increment or read. The counter had the value `pre` before the operation, and `post`
// after it. For a read or an increment by 0, the two values are equal.
struct Completed {
  int64_t pre;
  int64_t post;
  int64_t invoke;
  int64_t ret;
  uint32_t index;  // position in the history

  bool is_increment() const { return pre != post; }
};

// An increment that the server rejected, because the new value would have been out of bounds.
struct Rejected {
  // The inclusive range of counter values at which this increment would have succeeded. Since the
  // server rejected it, the counter must have been outside this range.
  int64_t accepted_low;
  int64_t accepted_high;
  int64_t invoke;
  int64_t ret;
  uint32_t index;  // position in the history

  // Some increments can never succeed, such as "add 1 if the result is at least 10 and at most 5".
  // Returns true for such an increment. Its rejection is always correct, so it tells the checker
  // nothing about the counter's value.
  bool can_never_succeed() const { return accepted_low > accepted_high; }
};

// An increment whose outcome the client never learned. It took effect at some time after `invoke`,
// or never. The client asked: "add `delta`, but only if the counter's new value is between `lower`
// and `upper`".
struct Unanswered {
  int64_t delta;
  int64_t lower;
  int64_t upper;
  int64_t invoke;
  uint32_t index;  // position in the history
};

// The operations on one counter, in three lists: those that succeeded, those that were rejected,
// and those whose outcome is unknown.
struct CounterOps {
  const History* history = nullptr;
  std::string_view name;
  int64_t initial = 0;
  std::vector<Completed> completed;
  std::vector<Rejected> rejected;
  std::vector<Unanswered> unanswered;
  // Whether any increment may have raised (has_positive) or lowered (has_negative) the counter. A
  // faster algorithm can check counters that move in only one direction.
  bool has_positive = false;
  bool has_negative = false;

  void clear();
};

// The verdict of one of the checker's algorithms on the history of one counter.
enum class Answer : uint8_t {
  kOk,
  kViolation,      // no order of the operations explains all answers
  kUndecided,      // the checker reached its limit on search steps or memory
  kNotApplicable,  // this algorithm cannot judge this history, so another one must do it
};

// Explains to people why a history is not linearizable, or why the checker could not decide.
struct Explanation {
  std::string text;              // one or more sentences
  std::vector<size_t> culprits;  // positions in the history of the operations that `text` names
  // True if the operations in `culprits` alone prove the violation. For example, on a counter that
  // only grows, two increments by 1 cannot both return 5.
  bool contradictory = false;

  void blame(uint32_t index) { culprits.push_back(index); }
};

// The operations on one counter, in an order in which running them one at a time gives exactly the
// results that the clients saw. Each element is the index of an operation in the history.
using Linearization = std::vector<uint32_t>;

}  // namespace tally::sim::checker
