// A client's own operations take effect in the order in which it made them. Their times do not say
// so if one begins at the instant at which the other ends, or if a clock error widens them. Such
// operations form a chain. This header is internal to sim/checker.
#pragma once

#include <cstdint>
#include <span>
#include <vector>

#include "sim/checker/checker.h"
#include "sim/checker/orders/machine.h"

namespace tally::sim::checker {

// An operation with its recorded times.
struct ClientOp {
  uint64_t client = 0;
  uint64_t sequence = 0;  // orders the operations of a client that begin at the same time
  int64_t invoke = 0;
  int64_t ret = 0;  // for an unanswered operation: when the client gave up, if ever
  bool is_answered = true;
  bool is_continuation = false;  // see Call::is_continuation
};

// Widens the times by the clock error, and finds the chains. Operations are numbered as in `ops`.
// A client whose operations overlap stands for several clients, and gets no chains.
Problem to_problem(std::span<const ClientOp> ops, const CheckOptions& options);

// Returns true if `order` has no operation before an answered one that precedes it in its chain.
bool keeps_chains(const Problem& problem, std::span<const uint32_t> order);

// Returns `ops` with new times that keep each client's operations apart. Those that begin at the
// same time now begin in the order of `ops`. This serves the algorithms that know no chains: an
// order that fits the new times fits the old ones, but a violation proves nothing.
std::vector<ClientOp> with_ties_broken(std::span<const ClientOp> ops);

}  // namespace tally::sim::checker
