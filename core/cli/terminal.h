// Functions for programs that print colours or whole screens on a terminal.
#pragma once

#include <cstddef>
#include <string>
#include <string_view>

namespace tally::tools {

// Returns true if `fd` is a terminal that understands escape sequences, such as those for colours.
bool is_ansi_terminal(int fd);
// Returns true if text for `fd` should contain colours: `fd` is a terminal, and the environment
// variable NO_COLOR is not set (see https://no-color.org).
bool has_colours(int fd);

struct TerminalSize {
  size_t columns = 80;
  size_t rows = 24;
};
// Returns the current size of the terminal, or 80x24 if it is not known.
TerminalSize terminal_size(int fd);

// Breaks `line` between words, so that no part is longer than `width`. The parts are separated by
// newlines. All parts after the first one are indented by `indent` columns.
std::string wrap(std::string_view line, size_t width, size_t indent);

// Quotes `text`, if necessary, so that a shell treats it as a single word. The result has no
// control characters.
std::string shell_word(std::string_view text);

}  // namespace tally::tools
