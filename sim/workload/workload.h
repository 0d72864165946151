// The state machines that Tally's nodes can replicate in a run.
#pragma once

#include "core/state_machine.h"
#include "sim/plan/subject.h"
#include "sim/world/workload.h"

namespace tally::sim {

struct SimpleWorkload;

// Counters, or what workload.map or workload.records chooses.
Requests built_in_requests();
// Says why these two cannot be simulated, or returns "".
std::string workload_error(const StateMachine& machine, const SimpleWorkload& requests);
Requests machine_requests(const StateMachine& machine, const SimpleWorkload& requests);

}  // namespace tally::sim
