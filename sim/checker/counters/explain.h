// Describes operations in words, for the messages of the checker.
#pragma once

#include <optional>
#include <string>
#include <string_view>

#include "sim/checker/orders/model.h"

namespace tally::sim::checker {

// Returns the name of a counter in quotes. Long names are truncated, and unprintable characters are
// escaped.
std::string quoted(std::string_view name);

// Describes one operation, for example "client 3 seq 7 (add +5 -> 17, [1200, 1890])". The last two
// numbers are the times of the operation's invocation and return, in nanoseconds.
std::string describe(const Operation& op);

// A part of the reason of a verdict: words, or the place at which it describes an operation.
struct ReasonPart {
  std::string words;
  std::optional<size_t> operation = {};  // its position in the history
};
// For those who lay the operations out, or have other words for them. No part ends with a space.
std::vector<ReasonPart> parts_of_reason(const CheckResult& result, const History& history);

// An increment can set a lower and an upper bound for the counter's new value. This function
// returns the bounds of `op` in the form "[lower, upper]". A missing bound is printed as -inf or
// inf.
std::string describe_bounds(const Operation& op);

// Describes the first few operations in a list, and says how many more there are. `indexes`
// contains the positions of the operations in the history. Returns "none" if it is empty.
std::string describe_list(const History& history, const std::vector<uint32_t>& indexes);

// Returns the text that follows the number of operations in a verdict, such as ", including 3
// increments with an unknown outcome". Returns an empty string if there are no such increments.
std::string describe_unknown_outcomes(const CheckResult& result,
                                      std::string_view noun = "increment");

// Says when an operation ran, such as "between 12 and 18 ns" or "from line 7 on".
std::string describe_times(int64_t invoke, std::optional<int64_t> ret, TimeUnit unit);
// Returns a text such as ", lines 3 to 7", unless the lines are unknown or serve as the times.
std::string lines_after_times(size_t index, const CheckOptions& options);
std::string client_name(uint64_t client, const CheckOptions& options);

}  // namespace tally::sim::checker
