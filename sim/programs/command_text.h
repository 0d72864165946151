// The syntax of commands in a cluster file: quotes as in a shell, and placeholders such as {ip}.
#pragma once

#include <functional>
#include <map>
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

using Placeholders = std::map<std::string, std::string>;

// Replaces each {name} by its value, and {{name}} by {name}. An unknown name is an error. Other
// braces stay, such as those of JSON or of ${NAME}.
// If `value_of` is given, it is asked for each placeholder in turn, and `values` only names them.
CleanText fill_placeholders(std::string_view text, const Placeholders& values,
                            const std::function<std::string(const std::string&)>& value_of = {});
// Returns the likes of "{IP}" in the text.
std::vector<std::string> placeholders_in_capitals(std::string_view text,
                                                  const Placeholders& values);
// Corrects those in a plain word. In a script, which has spaces or quotes, they may be its own.
std::string with_small_placeholders(std::string word, const Placeholders& values);

}  // namespace tally::sim
