// The parts of a sweep's page that say what was tested. A part is "" if it has nothing to show.
#pragma once

#include <string>

#include "sim/report/sweep_record.h"

namespace tally::sim {

// Like Work::faults, but also for subjects that count their faults only in SweepRecord::seen.
AttemptsByName fault_counts(const SweepRecord& record);

std::string checkers_html(const SweepRecord& record);
// All that weakens a pass.
std::string gaps_html(const SweepRecord& record);
std::string work_html(const SweepRecord& record);
std::string steps_html(const SweepRecord& record);
std::string coverage_html(const SweepRecord& record);

}  // namespace tally::sim
