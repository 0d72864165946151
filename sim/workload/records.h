// Lets the simulator test the state machine Records (core/records/records.h), which stores records
// with labels such as env=prod. This file provides the clients' requests, and an independent
// implementation against which the answers are checked. To simulate Records instead of the
// counters, use `--set workload.records=true`.
#pragma once

#include "sim/workload/simple_workload.h"

namespace tally::sim {

// Returns a workload in which the clients read and change the records of two small tables at
// random.
SimpleWorkload records_workload();

}  // namespace tally::sim
