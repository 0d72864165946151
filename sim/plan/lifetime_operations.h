// The operations of a scenario that use counters with lifetimes (sim/workload/lifetimes.h).
#pragma once

#include <string>
#include <string_view>

#include "sim/plan/scenario.pb.h"

namespace tally::sim {

inline constexpr std::string_view kWindowPrefix = "window:";

// Returns true if `command` begins with an operation on a counter with kWindowPrefix.
bool is_for_window(std::string_view command);

// Returns what is wrong with an operation that has a `request` in a run with counters, or an empty
// string.
std::string lifetime_operation_error(const ClientOperation& operation);

}  // namespace tally::sim
