// Splits a history by counter, and converts the operations of each counter into the form that the
// checker's algorithms use.
#pragma once

#include <cstdint>
#include <vector>

#include "sim/checker/orders/model.h"

namespace tally::sim::checker {

// The operations of a history, grouped by counter. Counters are numbered in the order in which they
// first appear in the history.
struct Grouping {
  // The positions of all operations in the history, sorted by counter. The operations on counter 0
  // come first, then the operations on counter 1, and so on.
  std::vector<uint32_t> order;
  // For each counter, the position in `order` at which its operations begin. For example, the
  // operations on counter 3 begin at starts[3] and end just before starts[4]. An extra element at
  // the end holds the size of `order`.
  std::vector<uint32_t> starts;
  // The number of operations that got a definite answer from the server: either a result or a
  // rejection. A linearization must contain all of them.
  uint64_t answered_count = 0;
  // The number of operations whose outcome is unknown.
  uint64_t unknown_count = 0;
  // The number of increments whose outcome is unknown and that may have changed a counter.
  // Increments by 0 are not included, because they never change it.
  uint64_t unanswered_count = 0;

  size_t counter_count() const { return starts.size() - 1; }
};

Grouping group_by_counter(const History& history);

// Fills `ops` with the operations on the given counter, and returns kOk. If a single operation is
// enough to prove that the server was wrong, returns kViolation instead and explains the problem in
// `why`. An example is "add 1, but do not exceed 10" returning 11.
Answer load_counter(const History& history, const CheckOptions& options, const Grouping& grouping,
                    size_t counter, CounterOps& ops, Explanation& why);

}  // namespace tally::sim::checker
