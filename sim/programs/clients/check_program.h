// Runs the program with which users judge a history themselves.
#pragma once

#include <string_view>

#include "sim/programs/machines/program.h"
#include "sim/programs/models/jepsen_history.h"

namespace tally::sim {

// Runs the cluster file's `check`, if it has one, on a machine of its own, and reports what it
// finds.
void run_check(Programs& programs, const HistoryText& history, RunResult& result);

}  // namespace tally::sim
