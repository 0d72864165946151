// Lets the simulator test the state machine Records (core/records/records.h), which stores records
// with labels such as env=prod. Select it with `--set workload.records=true`.
#pragma once

#include "sim/workload/simple_workload.h"

namespace tally::sim {

// Returns a workload in which the clients read and change the records of two small tables at
// random. The answers are checked against an independent implementation of Records.
SimpleWorkload records_workload();

}  // namespace tally::sim
