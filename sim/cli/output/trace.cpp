#include "sim/cli/output/trace.h"

#include <fmt/format.h>

#include <algorithm>
#include <array>
#include <cctype>

#include "core/cli/terminal.h"

namespace tally::tools {
namespace {

// In a line of the trace, the text begins at this column. The columns before it contain the time
// and the node or client (see sim::TraceLine).
constexpr size_t kTextColumn = 25;
// Long lines are wrapped only if the terminal has at least this many columns. In a narrower one,
// wrapped lines would be harder to read than long ones.
constexpr size_t kWrapColumns = 60;

// Returns the ANSI colour code in which this node is printed, such as "36" for cyan.
std::string_view colour_of(uint64_t node) {
  constexpr std::array<std::string_view, 9> kColours{"36", "33", "35", "32", "34",
                                                     "96", "93", "95", "92"};
  return kColours[(node - 1) % kColours.size()];
}

// If a word such as "n12" begins at `at`, returns the node's number and sets `end` to the end of
// the word. Otherwise returns 0.
uint64_t node_at(std::string_view text, size_t at, size_t& end) {
  const auto is_word = [&](size_t i) {
    return i < text.size() && std::isalnum(static_cast<unsigned char>(text[i])) != 0;
  };
  if (text[at] != 'n' || (at > 0 && is_word(at - 1))) return 0;
  uint64_t node = 0;
  for (end = at + 1; end < text.size() && text[end] >= '0' && text[end] <= '9'; ++end) {
    node = std::min<uint64_t>(10 * node + static_cast<uint64_t>(text[end] - '0'), 1000);
  }
  return is_word(end) ? 0 : node;
}

// Adds ANSI colour codes to the node names in `text`, such as "n1" and "n2". Each node always gets
// the same colour.
std::string colour_nodes(std::string_view text) {
  std::string result;
  for (size_t i = 0; i < text.size();) {
    size_t end = i + 1;
    const uint64_t node = node_at(text, i, end);
    if (node == 0) {
      result += text[i++];
      continue;
    }
    result += fmt::format("\033[{}m{}\033[0m", colour_of(node), text.substr(i, end - i));
    i = end;
  }
  return result;
}

}  // namespace

TracePrinter::TracePrinter(const TraceFilter& filter, std::FILE* file)
    : filter_(filter),
      file_(file),
      has_colours_(has_colours(fileno(file))),
      width_(has_colours_ ? terminal_size(fileno(file)).columns : 0) {
  if (width_ < kWrapColumns) width_ = 0;
  if (filter.from_ms > filter.to_ms) {
    error_ = fmt::format("--from {} is after --to {}", filter.from_ms, filter.to_ms);
  }
  if (filter.pattern.empty()) return;
  auto regex = std::make_unique<regex_t>();
  const int code = regcomp(regex.get(), filter.pattern.c_str(), REG_EXTENDED | REG_NOSUB);
  if (code == 0) {
    regex_.reset(regex.release());
    return;
  }
  std::array<char, 200> why{};
  regerror(code, regex.get(), why.data(), why.size());
  error_ =
      fmt::format("--grep '{}' is not a valid regular expression: {}", filter.pattern, why.data());
}

bool TracePrinter::is_selected(const sim::TraceLine& line, const std::string& text) const {
  const int64_t ms = line.at.time_since_epoch().count() / 1'000'000;
  if (ms < filter_.from_ms || ms > filter_.to_ms) return false;
  const auto is_it = [&](uint64_t node) { return line.who == sim::Who::node(node); };
  if (!filter_.nodes.empty() && line.who.is_endpoint() &&
      std::ranges::none_of(filter_.nodes, is_it))
    return false;
  return regex_ == nullptr || regexec(regex_.get(), text.c_str(), 0, nullptr, 0) == 0;
}

void TracePrinter::print(const sim::TraceLine& line) const {
  std::string text = to_string(line);
  if (!is_selected(line, text)) return;
  // Wrap long lines, so that the columns stay readable.
  if (width_ > 0) text = wrap(text, width_, kTextColumn);
  if (has_colours_)
    text = line.who.kind == sim::Who::kFault ? "\033[1;31m" + text + "\033[0m" : colour_nodes(text);
  fmt::print(file_, "{}\n", text);
}

}  // namespace tally::tools
