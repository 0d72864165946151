// Capsules of a6ac1cb and 1d7198a1 do not contain the expectations of their scenario. If one of
// these was the failure, only the capsule's message tells what was expected.
#pragma once

#include <optional>

#include "sim/plan/scenario.pb.h"

namespace tally::sim {

// Returns the expectation that the message of `capsule` calls unmet, or nullopt if it has a form
// that neither release writes.
std::optional<Expect> lost_expectation(const Capsule& capsule);

}  // namespace tally::sim
