// Two functions that sort the operations of a counter: one by value, and one by time. Both take
// linear time for long histories.
#pragma once

#include <cstdint>
#include <vector>

#include "sim/checker/model.h"

namespace tally::sim::checker {

struct SearchOp;

// The fields of a successful operation that are needed to sort it by value. The code sorts these
// keys instead of the operations, because they are smaller and so faster to move.
struct SortKey {
  uint64_t pre;           // the value before the operation, as an unsigned number
  uint32_t is_increment;  // 1 for an increment, 0 for a read (get), so that reads come first
  uint32_t slot;          // the position of the operation in CounterOps::completed
};

// Sorts the successful operations by the value that the counter had before them, and writes the
// result to `keys`. For example, the order could be: a read of 5, an increment from 5 to 7, a read
// of 7. Reads of the same value are sorted by invocation time.
//
// Set `upside_down` for a falling counter, to put the highest value first. The function takes
// linear time for long histories that are roughly in the order of time.
void sort_completed(const std::vector<Completed>& completed, bool upside_down,
                    std::vector<SortKey>& keys);

// Sorts the operations by their invocation. Operations that were invoked at the same time are
// sorted by their return, and then by their position in the history. Takes linear time for long
// histories, unless many operations were invoked at the same time.
void sort_by_invocation(std::vector<SearchOp>& ops);

}  // namespace tally::sim::checker
