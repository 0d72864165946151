// Placeholders such as {ip} and {key}, in the commands and the requests of a cluster file.
#pragma once

#include <functional>
#include <map>
#include <string>
#include <string_view>
#include <vector>

#include "core/user_text.h"

namespace tally::sim {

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
