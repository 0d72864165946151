// The syntax of commands in a cluster file, which has quotes as in a shell.
#pragma once

#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "core/user_text.h"

namespace tally::sim {

struct CommandWords {
  std::vector<std::string> words = {};
  std::string error = {};
};

// Splits at spaces, except within '...' and "..." or after a backslash. What only a shell could do,
// such as a pipe, is an error.
CommandWords split_command(std::string_view command);

struct Variable {
  std::string name;
  std::string value;
};
// Reads NAME=VALUE, also in the forms `NAME = VALUE` and `export NAME=VALUE`.
std::optional<Variable> read_variable(std::string_view text);

// Returns why a node cannot have this name, or "".
std::string host_name_error(const std::string& name, const std::vector<std::string>& taken);

// The name by which people know the program of a command: the script's if an interpreter runs it.
std::string program_name_in(const std::vector<std::string>& arguments);

}  // namespace tally::sim
