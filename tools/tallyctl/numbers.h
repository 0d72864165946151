// Command-line options whose value is a decimal integer in a certain range.
//
// CLI11's own parsing is too tolerant: it reads 010 as 8, and replaces a number that is too large
// with the largest valid one. These functions reject such values.
#pragma once

#include <CLI/CLI.hpp>
#include <cstdint>
#include <limits>
#include <optional>
#include <string>

namespace tally::tools {

// Parses the decimal number `text`, and stores it in `out`. Rejects numbers below `lowest` or above
// `highest`, a plus sign, and leading zeros. Returns an empty string on success, and otherwise an
// error message.
std::string parse_number(const std::string& text, int64_t lowest, int64_t highest, int64_t& out);

// Adds an integer option to `app`, or a positional argument if `name` does not begin with a dash.
// The value is stored in `target`, which must exist until the command line has been parsed.
CLI::Option* add_number(CLI::App& app, const std::string& name, int64_t& target,
                        const std::string& help,
                        int64_t lowest = std::numeric_limits<int64_t>::min(),
                        int64_t highest = std::numeric_limits<int64_t>::max());
// Adds an option to `app` whose value is a whole number. If the option is missing on the command
// line, `target` remains empty. `target` must exist until the command line was parsed.
CLI::Option* add_number(CLI::App& app, const std::string& name, std::optional<int64_t>& target,
                        const std::string& help);
// Adds an option to `app` whose value is a whole number that is not negative. The parser will store
// the value in `target`, so `target` must exist until the command line was parsed.
CLI::Option* add_count(CLI::App& app, const std::string& name, uint64_t& target,
                       const std::string& help, int64_t lowest, int64_t highest);

}  // namespace tally::tools
