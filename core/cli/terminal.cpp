#include "core/cli/terminal.h"

#include <sys/ioctl.h>
#include <unistd.h>

#include <cstdlib>

#include "core/text.h"

namespace tally::tools {

bool is_ansi_terminal(int fd) {
  const char* type = std::getenv("TERM");
  return isatty(fd) != 0 && type != nullptr && std::string_view(type) != "dumb";
}

bool has_colours(int fd) {
  const char* unwanted = std::getenv("NO_COLOR");
  return is_ansi_terminal(fd) && (unwanted == nullptr || *unwanted == '\0');
}

TerminalSize terminal_size(int fd) {
  winsize size{};
  if (ioctl(fd, TIOCGWINSZ, &size) != 0 || size.ws_col == 0 || size.ws_row == 0) return {};
  return {size.ws_col, size.ws_row};
}

std::string wrap(std::string_view line, size_t width, size_t indent) {
  std::string result;
  if (width <= indent) return std::string(line);
  while (line.size() > width - (result.empty() ? 0 : indent)) {
    const size_t room = width - (result.empty() ? 0 : indent);
    size_t end = line.rfind(' ', room);
    // Cut in the middle of a word if there is no space, or if breaking at the space would leave the
    // first line almost empty.
    if (end == std::string_view::npos || end <= (result.empty() ? indent : 0)) end = room;
    result += line.substr(0, end);
    result += "\n" + std::string(indent, ' ');
    line.remove_prefix(line[end] == ' ' ? end + 1 : end);
  }
  return result += line;
}

std::string shell_word(std::string_view text) {
  constexpr std::string_view kPlain =
      "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789@%+=:,./_-";
  if (!text.empty() && text.find_first_not_of(kPlain) == std::string::npos)
    return std::string(text);
  if (printable(text) != text) {
    // In $'...', the shell understands the codes that printable() writes.
    std::string escaped;
    for (const char c : text)
      escaped += c == '\'' || c == '\\' ? std::string{'\\', c} : std::string{c};
    return "$'" + printable(escaped) + "'";
  }
  std::string quoted = "'";
  for (const char c : text) quoted += c == '\'' ? std::string("'\\''") : std::string(1, c);
  return quoted + "'";
}

}  // namespace tally::tools
