// Chooses the state machine that runs simulate, and with it the result of make_workload().
#pragma once

#include "core/state_machine.h"
#include "sim/plan/scenario.pb.h"
#include "sim/world/workload.h"

namespace tally::sim {

struct SimpleWorkload;

// By default, the simulator tests a built-in state machine. Call this to test `machine` instead,
// with the commands and queries from `requests`. The call affects all later runs in this process.
// Both objects must outlive all runs.
void set_state_machine(const StateMachine& machine, const SimpleWorkload& requests);
void reset_state_machine();

// Returns true if a run with these parameters simulates the counters, and not another state
// machine.
bool has_counters(const Params& params);

}  // namespace tally::sim
