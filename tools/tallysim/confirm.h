// A wrong emulation looks like a bug of the programs. These functions make the further runs that
// tell the two apart (Subject::has_programs()).
#pragma once

#include <functional>
#include <string>
#include <vector>

#include "tools/tallysim/sweep.h"

namespace tally::tools {

using RunForReport = std::function<sim::SeedReport(const sim::RunSpec&)>;

// Returns run(spec). A violation of real programs is repeated first, and becomes "unsupported" if
// the second run differs. On a harsh disk, its message gets harsh_disk_text().
sim::SeedReport run_confirmed(const sim::RunSpec& spec, const RunForReport& run);

sim::RunSpec without_harsh_disk(sim::RunSpec spec);
// Says whether the failure with this fingerprint needs the harsh disk. `mild` is how the run ends
// without it. The text continues the violation's message.
std::string harsh_disk_text(const std::string& failure, const sim::SeedReport& mild);

// Runs the programs twice without faults. If they fail or the runs differ, explains this on stderr.
// Returns the exit code, and in `activity` what the nodes have done.
int try_without_faults(const SweepOptions& options, std::vector<sim::NodeActivity>& activity);

}  // namespace tally::tools
