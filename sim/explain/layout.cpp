#include "sim/explain/layout.h"

#include <fmt/format.h>

#include <algorithm>

#include "core/text.h"

namespace tally::sim {
namespace {

bool begins_character(char byte) { return (byte & 0xc0) != 0x80; }

// Returns how many bytes fit. Most characters from U+3000 on take two columns.
size_t bytes_of_columns(std::string_view text, size_t count) {
  size_t size = 0;
  for (size_t used = 0; size < text.size(); ++size) {
    if (begins_character(text[size]))
      used += static_cast<unsigned char>(text[size]) >= 0xe3 ? 2U : 1U;
    if (used > count) break;
  }
  return size;
}

std::string wrapped_at(std::string_view prefix, std::string_view raw, size_t indent) {
  const std::string clean = printable(raw);
  std::string_view text = clean;
  std::string lines(prefix);
  auto used = static_cast<size_t>(std::ranges::count_if(prefix, begins_character));
  for (;; used = std::min(indent, kColumnCountMax / 2), lines.append(used, ' ')) {
    size_t end = bytes_of_columns(text, kColumnCountMax - std::min(used, kColumnCountMax - 1));
    if (end == text.size()) return lines.append(text) + "\n";
    if (const size_t gap = text.rfind(' ', end); gap != text.npos && gap > 0) {
      end = gap;
    } else if (text.starts_with('/')) {
      end = std::min(text.find(' '), text.size());
    }
    lines.append(text.substr(0, end)).push_back('\n');
    text.remove_prefix(std::min(text.find_first_not_of(' ', end), text.size()));
    if (text.empty()) return lines;
  }
}

}  // namespace

std::string wrapped(std::string_view prefix, std::string_view text) {
  const auto indent = static_cast<size_t>(std::ranges::count_if(prefix, begins_character));
  return wrapped_at(prefix, text, prefix.empty() ? 2 : indent);
}

std::string wrapped_lines(std::string_view text) {
  std::string lines;
  while (!text.empty()) {
    const std::string_view line = text.substr(0, text.find('\n'));
    const size_t indent = std::min({line.find_first_not_of(' '), line.size(), kColumnCountMax / 2});
    lines += wrapped_at(line.substr(0, indent), line.substr(indent), indent + 2);
    text.remove_prefix(std::min(line.size() + 1, text.size()));
  }
  return lines;
}

size_t line_count(std::string_view text) {
  return static_cast<size_t>(std::ranges::count(text, '\n'));
}

std::string coloured(std::string_view text, Colour colour) {
  if (colour == Colour::kNone) return std::string(text);
  return fmt::format("\033[1;{}m{}\033[0m", static_cast<int>(colour), text);
}

std::string message_text(const FailureText& message) {
  std::string text;
  for (const std::string& line : message.lines())
    text += wrapped_lines((text.empty() ? "  " : "    ") + line);
  return text;
}

}  // namespace tally::sim
