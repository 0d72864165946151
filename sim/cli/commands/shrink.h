// `tallysim shrink`: simplifies a failing run. It removes everything that is not needed for the
// failure, and writes the result to a scenario file that is easy to read.
#pragma once

#include <cstdint>
#include <functional>
#include <optional>
#include <string>

#include "sim/cli/runner/run.h"
#include "sim/shrink/shrink.h"

namespace tally::tools {

struct ShrinkOptions {
  RunOptions run;   // its seed, scenario or capsule, and assignments
  std::string out;  // the scenario file to write
  // Shrinking stops after this many nanoseconds of real time. Its result is then the smallest
  // failing run that it has found so far. 0 means no limit. The default suits the subject.
  std::optional<uint64_t> wall_ns_max;
  unsigned jobs = 1;  // only real programs use more than one
  bool json = false;
  std::string sought_clause;  // see RunSpec; if it is empty, the run decides
  std::function<void(const sim::ShrinkResult&)> on_result = nullptr;  // after the file is written
};

// Whole lines, or "" if the result has no cause and needs none.
std::string cause_text(const sim::ShrinkResult& result);

// Executes `tallysim shrink`, and returns its exit code:
// - 0: The scenario file was written.
// - 2: The command line is wrong.
// - 3: The scenario file cannot be written.
// - 4: The run does not fail, or a saved run now fails in a different way.
int shrink_command(const SubjectChoice& choice, const ShrinkOptions& options);

}  // namespace tally::tools
