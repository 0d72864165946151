// Searches for an order of operations that explains all answers, for any kind of object.
//
// The search passes the returns of the operations in the order of time. An operation takes effect
// as late as possible: at its own return, or just before another operation that returns (Lowe,
// "Testing for linearizability", calls this just-in-time linearization). So a point of the search
// consists of the next return, the object's state, and a few bits for each operation in progress.
// Its size does not depend on the length of the history.
//
// These rules skip orders, and none changes the verdict:
// 1. A read that is right in the current state takes effect at once.
// 2. A blind operation that is in progress during an overwrite may have taken effect just before
//    it, where nobody saw it. It is marked as hidden, and may be skipped when it returns. So no
//    order needs an overwrite directly after a blind operation that could have waited.
// 3. Of operations with equal requests and answers, only the one that returns first is tried.
// 4. Unanswered operations of one kind are used in the order of their invocations.
// 5. A point is dropped if it was reached before with a subset of its unanswered operations.
// 6. A counter that goes one way never passes a value that is yet to be read (Ceiling).
// 7. A move that the machine calls safe is the only one that is tried.
//
// An operation that the next one of its client is waiting for (Chains) counts as one that returns.
#pragma once

#include <cstdint>
#include <vector>

#include "sim/checker/orders/budget.h"
#include "sim/checker/orders/machine.h"
#include "sim/checker/orders/model.h"

namespace tally::sim::checker {

struct SearchStyle {
  // Before the search spends an unanswered operation, it goes back by this many returns and looks
  // for an order that needs none. This affects only how long the search takes.
  int64_t thrift = 0;
  // The search gives up after this many steps that have brought it no further.
  uint64_t patience = 0;
  // A narrow search never goes back far, and keeps only the most frugal ways to each point. It
  // finds orders for which the unanswered operations are barely enough, but proves no violation.
  bool is_narrow = false;
  bool reports_progress = false;
};

struct SearchResult {
  Answer answer = Answer::kUndecided;
  std::vector<uint32_t> order;  // for kOk: the operations that take effect
  // Otherwise: the first operation whose return the search could not pass.
  Timed stuck = {};
  // The last operation whose answer has ruled out an order: `stuck`, or a later one by rule 6.
  Timed foreseen = {};
  // On the way to `stuck`: the unanswered operation of each kind that was spent last, latest first.
  std::vector<Timed> last_spent = {};
  // For kUndecided: true if more patience would not help, because the search has reached a limit of
  // the budget or, if it is narrow, its end.
  bool is_at_limit = false;
};

SearchResult search_order(Machine& machine, const Problem& problem, const SearchStyle& style,
                          Budget& budget);

}  // namespace tally::sim::checker
