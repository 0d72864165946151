// Refutes an answer that no order can reach, without a search.
#pragma once

#include <cstdint>
#include <span>

#include "sim/checker/orders/model.h"

namespace tally::sim::checker {

// Looks for an answer outside the range that the adds allow, or between its steps: adds that
// returned before it began must count, and those that began before it returned may. If there is
// one, explains it and returns true. This takes O(n log n) time however many outcomes are unknown.
// `indexes` are the positions in `history` of all operations on one counter.
bool has_answer_out_of_range(const History& history, std::span<const uint32_t> indexes,
                             const CheckOptions& options, Explanation& why);

}  // namespace tally::sim::checker
