// Functions that sort the operations on a counter, by value or by invocation time. For long
// histories, they usually take linear time.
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

// Sorts the successful operations by the counter's value just before each operation, and writes the
// result to `keys`. In a tie, reads come first, in order of invocation. The lowest value comes
// first, unless `upside_down` is set (use this for a counter that counts down).
void sort_completed(const std::vector<Completed>& completed, bool upside_down,
                    std::vector<SortKey>& keys);

// Sorts the operations by invocation time. Ties are broken by return time, and then by position in
// the history. For long histories, the sort takes linear time, unless many operations were invoked
// at the same moment.
void sort_by_invocation(std::vector<SearchOp>& ops);

}  // namespace tally::sim::checker
