// Two functions that sort the operations on a counter. One sorts them by the value that the counter
// had before each operation, and the other by the time at which each operation began. Both are
// designed to be fast for long histories, where they usually take linear time.
#pragma once

#include <cstdint>
#include <vector>

#include "sim/checker/model.h"

namespace tally::sim::checker {

struct SearchOp;

// The key for sorting a successful operation by the value that the counter had before it. The code
// sorts keys instead of whole operations, because keys are smaller and so faster to move.
struct SortKey {
  uint64_t pre;           // the value before the operation, as an unsigned number
  uint32_t is_increment;  // 1 for an increment, 0 for a read (get), so that reads come first
  uint32_t slot;          // the position of the operation in CounterOps::completed
};

// Sorts the successful operations by the counter value that each one started from, and writes the
// result to `keys`. An example of this order is: a read of 5, an increment from 5 to 7, a read of
// 7. Reads of the same value are sorted by invocation time. Set `upside_down` for a falling
// counter, to put the highest value first.
//
// Sorting a long history takes linear time. It is slower only if many reads returned the same value
// and are not yet in order.
void sort_completed(const std::vector<Completed>& completed, bool upside_down,
                    std::vector<SortKey>& keys);

// Sorts the operations by invocation time. Ties are broken by return time, and then by position in
// the history. For long histories, the sort takes linear time, unless many operations were invoked
// at the same moment.
void sort_by_invocation(std::vector<SearchOp>& ops);

}  // namespace tally::sim::checker
