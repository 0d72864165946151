// Finds out which oracles have judged the runs of a sweep, and what they have found.
#pragma once

#include "sim/cli/sweep/sweep.h"
#include "sim/report/sweep_record.h"

namespace tally::tools {

// Updates SweepRecord::checkers for one more run.
void note_checkers(const SweepOptions& options, const sim::RunResult& result,
                   sim::SweepRecord& record);

}  // namespace tally::tools
