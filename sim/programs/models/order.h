// Checks that one order explains all answers, whichever kind of client has got them.
#pragma once

#include "sim/programs/models/model.h"

namespace tally::sim {

inline constexpr const char* kNoOrder = "no order explains what clients saw";

Checked checked_from(const CheckResult& result);
Checked check_order(const CallHistory& history, const SequentialModel& model);
Checked check_order(const History& counters);

}  // namespace tally::sim
