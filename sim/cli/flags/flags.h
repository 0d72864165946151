// The flags that several subcommands of a simulator share, and those of `run`.
#pragma once

#include <CLI/CLI.hpp>
#include <string>
#include <vector>

#include "sim/cli/runner/load.h"
#include "sim/cli/runner/run.h"

namespace tally::tools {

inline constexpr const char* kScenarioHelp = "A scenario: a file, or a name that 'list' prints";

// Rejects an empty scenario or file name, which usually comes from an unset variable in a shell
// script. If it were accepted, the simulator would silently run with random parameters instead of
// the intended scenario.
CLI::Validator non_empty_name();
// Returns a check that accepts the same values as `check`, but prints `advice` instead of CLI11's
// error message, and adds nothing to --help.
CLI::Validator with_advice(const CLI::Validator& check, const std::string& advice);
CLI::Validator is_one_of(const std::vector<std::string>& words);
// Hands CLI11 a number in the only form that it reads as people mean it: it would take 010 for 8.
// `name` tells the unit (see plain_number()).
CLI::Validator as_plain_number(const std::string& name = "");
CLI::Validator is_node();

CLI::Option* add_scenario(CLI::App& command, std::string& scenario, const std::string& help);
// Adds the options --set and --level. Returns the first.
CLI::Option* add_set(CLI::App& command, std::vector<std::string>& assignments);
// Lets the command take a run as `4`, `--seed 4`, a file, or `--scenario NAME`.
void add_run_choice(CLI::App& command, RunOptions& options);
// Call this after parsing. A number is a seed, unless `prefers_file` and a file has that name.
// Returns an error message, or "".
std::string take_run_argument(RunOptions& options, bool prefers_file = false);
// Ends the help with this command line, and breaks its long lines. Call this after the last option.
void finish_help(CLI::App& command, std::string_view example);
void add_json(CLI::App& command, bool& json);
// Adds what `run` and `replay` share.
void add_run_flags(CLI::App& command, RunOptions& options);
// These come last in the help of each subcommand that simulates.
void add_subject_flags(CLI::App& command, SubjectChoice& choice, RunOptions& options,
                       bool has_files, bool has_calls);
// Adds the subcommand `run`, which fills in the arguments of run_command().
CLI::App& add_run_command(CLI::App& app, SubjectChoice& choice, RunOptions& options);

}  // namespace tally::tools
