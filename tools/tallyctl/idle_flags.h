// Every command of tallyctl accepts all general flags, because scripts put the same ones in front
// of each. But none may be passed over in silence.
#pragma once

#include <CLI/CLI.hpp>

#include "net/admin/console.h"

namespace tally::tools {

// Warns of each flag on the parsed command line that has no effect.
void warn_of_idle_flags(const CLI::App& app, const Console& console);

}  // namespace tally::tools
