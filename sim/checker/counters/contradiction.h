// Finds the few operations that are to blame for a violation.
//
// When a search proves that a history is not linearizable, it only knows the point at which it
// could not continue any possible order of the operations. The operations that are in progress at
// that point are often not the ones that are wrong.
//
// This code therefore discards the answers of some operations, and judges the history again. It
// treats an increment as if the client had received no answer, and removes a get or a rejected
// increment entirely. This can only make more orders possible. So if there is still a violation,
// the discarded answers are not needed to prove it, and the other operations are to blame.
#pragma once

#include <cstdint>
#include <vector>

#include "sim/checker/orders/model.h"

namespace tally::sim::checker {

// Finds a few operations whose answers cannot all be correct, and returns their positions in the
// history. Only operations that were answered by `time` are considered.
//
// The function does limited work, so it may return more operations than necessary. It returns an
// empty list if it cannot prove a contradiction, or if there are too many operations to examine.
//
// The function may have to try different orders of the operations. `beam_width` sets how many
// orders it follows at once (see CheckOptions::beam_width). It follows more if it gets stuck.
// REQUIRES: beam_width >= 1.
std::vector<uint32_t> find_contradiction(const CounterOps& ops, int64_t time, size_t beam_width);

}  // namespace tally::sim::checker
