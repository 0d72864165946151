// Two functions that sort the operations on a counter. One sorts them by the value that the counter
// had before each operation, and the other by the time at which each operation began. Both are
// designed to be fast for long histories, where they usually take linear time.
#pragma once

#include <cstdint>
#include <vector>

#include "sim/checker/model.h"

namespace tally::sim::checker {

struct SearchOp;

// Stands in for one successful operation while the operations are sorted by counter value. A key is
// smaller than a whole operation, and so is faster to move.
struct SortKey {
  uint64_t pre;           // the value before the operation, as an unsigned number
  uint32_t is_increment;  // 1 for an increment, 0 for a read (get), so that reads come first
  uint32_t slot;          // the position of the operation in CounterOps::completed
};

// Sorts the successful operations by the counter value that each one started from, and writes the
// result to `keys`. For example: a read of 5, an increment from 5 to 7, a read of 7. Set
// `upside_down` for a falling counter, to put the highest value first.
//
// Reads of the same value are sorted by invocation time, which can take O(n log n) time. The rest
// of the work takes linear time for a long history.
void sort_completed(const std::vector<Completed>& completed, bool upside_down,
                    std::vector<SortKey>& keys);

// Sorts the operations by invocation time. Ties are broken by return time, and then by position in
// the history. For long histories, the sort takes linear time, unless many operations were invoked
// at the same moment.
void sort_by_invocation(std::vector<SearchOp>& ops);

}  // namespace tally::sim::checker
