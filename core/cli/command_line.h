// Parses the command lines of all Tally programs.
//
// The library CLI11 does the parsing. This file improves its error messages: they name the wrong
// flag or subcommand, and suggest the most similar valid one. It also makes --help easier to read.
#pragma once

#include <optional>
#include <string>

namespace CLI {
class App;
}

namespace tally::tools {

// Parses the command line into the options of `app`. Returns nullopt if the program should
// continue. Otherwise, returns the exit code: 0 after --help or --version, or `exit_usage` after
// printing a usage error to stderr. A negative number such as -5 is treated as an argument, not as
// a flag.
// REQUIRES: `app` has a name.
std::optional<int> parse_command_line(CLI::App& app, int argc, char** argv, int exit_usage);

// Returns the name of the program: argv[0] without its directory.
std::string file_name_of_program(int argc, char** argv);
// Returns what a program prints for --version.
std::string version_text(const std::string& program);

}  // namespace tally::tools
