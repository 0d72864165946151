// A fast linearizability check for a common special case: all increments that may have taken effect
// move the counter in the same direction.
#pragma once

#include "sim/checker/orders/budget.h"
#include "sim/checker/orders/model.h"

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
