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

#include "core/client/history.h"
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
//
// A rejection tells us which values the counter did not have. For example, "add 2 if the result is
// between 5 and 10" succeeds if the counter is between 3 and 8. So a rejection rules out the values
// from 3 (forbidden_low) to 8 (forbidden_high), both inclusive. An increment that could never
// succeed rules out nothing, and has forbidden_low > forbidden_high.
struct Rejected {
  int64_t forbidden_low;
  int64_t forbidden_high;
  int64_t invoke;
  int64_t ret;
  uint32_t index;  // position in the history

  bool forbids_nothing() const { return forbidden_low > forbidden_high; }
  bool admits(int64_t value) const { return value < forbidden_low || value > forbidden_high; }
};

// An increment whose outcome the client never learned. It took effect at some time after `invoke`,
// or never. `lower` and `upper` are the bounds that the client requested: the increment cannot have
// taken effect if its result would have been outside them.
struct Ambiguous {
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
  std::vector<Ambiguous> ambiguous;
  // `has_positive` is true if the counter may have risen, and `has_negative` is true if it may have
  // fallen. If only one of them is true, the counter can usually be judged much faster, without a
  // search. Rejected increments do not set these flags, because they did not change the counter.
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
  // True if the operations that the explanation blames (`culprits`) contradict each other, whatever
  // the other operations did. CheckResult::culprits_contradict has the exact definition.
  bool contradictory = false;

  void blame(uint32_t index) { culprits.push_back(index); }
};

// An order of the operations on one counter that explains all answers. Each element is the position
// of an operation in the history.
using Linearization = std::vector<uint32_t>;

}  // namespace tally::sim::checker
