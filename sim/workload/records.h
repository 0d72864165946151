// Lets the simulator test the state machine Records (core/records/records.h), which stores records
// with labels such as env=prod. Select it with `--set workload.records=true`.
#pragma once

#include "sim/workload/simple_workload.h"

namespace tally::sim {

// This workload tests the Records state machine. The clients send random reads and writes to two
// small tables. Their answers must match those of a separate, simple implementation.
SimpleWorkload records_workload();

}  // namespace tally::sim
