// The value with which a counter, a register or the keys of a map start.
#pragma once

#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "sim/checker/jepsen.h"

namespace tally::sim {

// Puts `value`, as a user writes it, into `options`. Returns what is wrong with it, or nullopt.
std::optional<std::string> set_first_value(ModelKind kind, std::string_view value,
                                           CheckOptions& options);
std::string describe_first_value(ModelKind kind, const CheckOptions& options);

// Returns a few first values that fit the earliest answers on `key`, as set_first_value() takes
// them.
std::vector<std::string> likely_first_values(const JepsenHistory& history, std::string_view key);

}  // namespace tally::sim
