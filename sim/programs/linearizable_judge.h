// Judges the default consistency of a cluster file with the history checker.
#pragma once

#include "sim/programs/client_models.h"
#include "sim/workload/call_history.h"

namespace tally::sim {

// For counters, this also fills RunResult::history, even if `oracles` already has a violation.
// REQUIRES: all requests and answers have the forms of the model, which is no log.
void judge_linearizable(const ClientModel& model, CallHistory history, Oracles& oracles,
                        RunResult& result);

}  // namespace tally::sim
