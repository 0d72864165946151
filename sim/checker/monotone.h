// The linearizability check for a counter that moves in only one direction. The increments must be
// all positive or all negative. Increments that are known to have had no effect may have any sign.
#pragma once

#include "sim/checker/budget.h"
#include "sim/checker/model.h"

namespace tally::sim::checker {

// Decides whether the history of one counter is linearizable. The possible answers are:
// - kOk: it is. `order` is the proof: an order of the operations that explains all answers.
// - kViolation: it is not, and `why` explains the reason.
// - kUndecided: the budget ran out. This can happen if the deltas do not divide one another, or if
//   there are unusual rejected increments. `why` names the jump in the counter's value that the
//   checker could not explain in time.
// - kNotApplicable: only the search in search.h can judge this history. The reason is that its
//   increments have unusual bounds, or that there are unusual rejected increments. The comment at
//   the top of monotone.cpp lists these cases.
//
// REQUIRES: ops.has_positive and ops.has_negative are not both true.
Answer solve_monotone(const CounterOps& ops, Budget& budget, Linearization& order,
                      Explanation& why);

}  // namespace tally::sim::checker
