// The flags of `tallysim check`.
#pragma once

#include <CLI/CLI.hpp>

#include "sim/cli/commands/check.h"

namespace tally::tools {

// Adds the command `check` to `app`. Parsing the command line fills `flags`.
// REQUIRES: `flags` outlives `app`.
CLI::App& add_check_command(CLI::App& app, CheckFlags& flags);

}  // namespace tally::tools
