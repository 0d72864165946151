// `-- COMMAND`, which gives the simulator an existing test in place of a cluster file.
#pragma once

#include <CLI/CLI.hpp>
#include <optional>

#include "sim/cli/runner/load.h"

namespace tally::tools {

// Like parse_command_line(), but first takes the command into `choice`.
std::optional<int> parse_with_test_command(CLI::App& app, int argc, char** argv,
                                           SubjectChoice& choice);

}  // namespace tally::tools
