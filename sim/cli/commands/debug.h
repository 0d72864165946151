// `tallysim debug` opens gdb on a process of a simulated node.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "sim/cli/runner/run.h"

namespace tally::tools {

struct DebugOptions {
  std::optional<uint64_t> node;  // from 1
  std::optional<double> at_ms;   // as stories count it
  std::vector<std::string> gdb_arguments;
};

// Returns the exit code of gdb, if that has started.
int debug_command(const SubjectChoice& choice, const RunOptions& run, const DebugOptions& options);

}  // namespace tally::tools
