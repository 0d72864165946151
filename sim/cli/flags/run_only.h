// The command line of a program that has only the subcommand `run`. Its caller needs no CLI11.
#pragma once

#include <optional>

#include "sim/cli/runner/run.h"

namespace tally::tools {

// Fills in the arguments of run_command(). Returns the exit code if the program should end instead.
std::optional<int> parse_run_command(int argc, char** argv, SubjectChoice& choice,
                                     RunOptions& options);

}  // namespace tally::tools
