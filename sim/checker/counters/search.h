// Decides whether the history of a counter is linearizable, by searching for an order of the
// operations that explains all answers. This is needed for counters that are both incremented and
// decremented.
#pragma once

#include "sim/checker/orders/budget.h"
#include "sim/checker/orders/model.h"

namespace tally::sim::checker {

// Decides whether the history of one counter is linearizable. This function works for all counters,
// even if some deltas are positive and others are negative. The possible answers are:
// - kOk: it is. `order` is the proof: an order of the operations that explains all answers.
// - kViolation: it is not, and `why` explains the reason.
// - kUndecided: the budget ran out, and `why` says how far the search came.
// `beam_width` is the number of states that the search keeps after each step.
// CheckOptions::beam_width explains how it affects the search.
// REQUIRES: beam_width >= 1.
Answer solve_search(const CounterOps& ops, size_t beam_width, Budget& budget, Linearization& order,
                    Explanation& why);

// Decides whether the history of one counter is linearizable, like solve_search() above, but
// returns only the verdict. It is faster, because it spends no time on explaining a violation.
Answer decide_by_search(const CounterOps& ops, size_t beam_width, Budget& budget);

}  // namespace tally::sim::checker
