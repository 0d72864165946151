// Judges a counter on which some acknowledged adds did not return the new value. The algorithms for
// counters place each add by that value, so these counters go to the general search.
#pragma once

#include <cstdint>
#include <span>

#include "sim/checker/orders/budget.h"
#include "sim/checker/orders/client_order.h"
#include "sim/checker/orders/model.h"

namespace tally::sim::checker {

// `indexes` are the positions in `history` of all operations on one counter.
bool has_silent_adds(const History& history, std::span<const uint32_t> indexes);

// Returns the operations that have not failed, as client_order.h takes them.
std::vector<ClientOp> client_ops_of(const History& history, std::span<const uint32_t> indexes);

// Works like solve_search() (search.h), for any counter, and keeps the order of each client.
Answer solve_silent_adds(const History& history, std::span<const uint32_t> indexes,
                         const CheckOptions& options, Budget& budget, Linearization& order,
                         Explanation& why);

}  // namespace tally::sim::checker
