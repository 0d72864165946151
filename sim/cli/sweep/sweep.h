// `tallysim sweep`: simulates many seeds in parallel, and prints a summary.
#pragma once

#include <cstdint>
#include <string>

#include "sim/cli/runner/sweep_options.h"

namespace tally::tools {

std::string capsule_path(const SweepOptions& options, uint64_t seed);
std::string results_path(const SweepOptions& options);

// Checks that the sweep would replace no file of the user, and then removes the reports of an
// earlier sweep. Returns kExitOk, or prints the error and returns the exit code.
int prepare_sweep_files(const SweepOptions& options);

// Runs the sweep, prints the summary to stdout, and returns the exit code.
int sweep(const SweepOptions& options);

}  // namespace tally::tools
