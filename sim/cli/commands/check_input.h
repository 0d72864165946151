// Reads the file of `tallysim check`, in Tally's own format or in one of Jepsen's.
#pragma once

#include <string>

#include "sim/checker/jepsen.h"
#include "sim/cli/commands/check_progress.h"

namespace tally::tools {

// Reads a history from `file`, or from standard input if `file` is "-". Tally's own format gives a
// history of counters. Sets `text` to the content of the file.
sim::JepsenHistory read_history(const std::string& file, const sim::ReadOptions& options,
                                std::string& text, CheckProgress& progress);

}  // namespace tally::tools
