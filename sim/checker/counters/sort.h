// Functions that sort the operations on a counter, by value or by invocation time. For long
// histories, they usually take linear time.
#pragma once

#include <cstdint>
#include <vector>

#include "sim/checker/orders/model.h"

namespace tally::sim::checker {

struct SearchOp;

// The sort key of one successful operation. Sorting these small keys is faster than sorting the
// operations themselves.
struct SortKey {
  uint64_t pre;           // the value before the operation, as an unsigned number
  uint32_t is_increment;  // 1 for an increment, 0 for a read (get), so that reads come first
  uint32_t slot;          // the position of the operation in CounterOps::completed
};

// Fills `keys` with the operations, sorted by the counter value that they saw (descending if
// `descending`). Among operations that saw the same value, reads come first, oldest first.
void sort_completed(const std::vector<Completed>& completed, bool descending,
                    std::vector<SortKey>& keys);

// Sorts the operations by invocation time. Ties are broken by return time, and then by position in
// the history. For long histories, the sort takes linear time, unless many operations were invoked
// at the same moment.
void sort_by_invocation(std::vector<SearchOp>& ops);

}  // namespace tally::sim::checker
