#include "sim/programs/models/placeholders.h"

#include <fmt/format.h>

#include "core/text.h"
#include "sim/explain/program_log.h"

namespace tally::sim {
namespace {

// Returns "name" if `text` begins with "{name}", and otherwise "".
std::string placeholder_at(std::string_view text) {
  if (text.size() < 3 || text[0] != '{' || text[1] < 'a' || text[1] > 'z') return {};
  const size_t end = text.find_first_not_of("abcdefghijklmnopqrstuvwxyz_0123456789", 1);
  if (end == std::string_view::npos || text[end] != '}') return {};
  return std::string(text.substr(1, end - 1));
}

std::string unknown_placeholder_text(const std::string& name, const Placeholders& values) {
  if (name == "peers") return "{peers} needs a field such as peer: \"{id}={ip}:7000\" in `nodes`";
  std::string known;
  for (const auto& [each, value] : values) known += " {" + each + "}";
  return fmt::format("{0} is no placeholder. These exist:{1}. For the text itself, write {{{0}}}",
                     "{" + name + "}", known);
}

}  // namespace

std::vector<std::string> placeholders_in_capitals(std::string_view text,
                                                  const Placeholders& values) {
  std::vector<std::string> found;
  for (size_t at = text.find('{'); at != std::string_view::npos; at = text.find('{', at + 1)) {
    constexpr size_t kPlaceholderBytesMax = 8;
    const std::string_view head = text.substr(at, kPlaceholderBytesMax);
    const std::string name = placeholder_at(lower_case(head));
    if (!values.contains(name) || placeholder_at(head) == name) continue;
    if (at == 0 || (text[at - 1] != '$' && text[at - 1] != '{'))
      found.emplace_back(head.substr(0, name.size() + 2));
  }
  return found;
}

std::string with_small_placeholders(std::string word, const Placeholders& values) {
  if (word.find_first_of(" \t\n'\"$") != std::string::npos) return word;
  for (const std::string& typed : placeholders_in_capitals(word, values)) {
    word.replace(word.find(typed), typed.size(), lower_case(typed));
  }
  return word;
}

CleanText fill_placeholders(std::string_view text, const Placeholders& values,
                            const std::function<std::string(const std::string&)>& value_of) {
  std::string filled;
  while (!text.empty()) {
    const std::string name = placeholder_at(text);
    const std::string inner =
        text[0] == '{' || text[0] == '$' ? placeholder_at(text.substr(1)) : "";
    size_t taken = 1;
    if (!name.empty()) {
      const auto found = values.find(name);
      if (found == values.end()) return {{}, unknown_placeholder_text(name, values)};
      filled += value_of ? value_of(name) : found->second;
      taken = name.size() + 2;
    } else if (!inner.empty() && text.starts_with("{{" + inner + "}}")) {
      filled += "{" + inner + "}";
      taken = inner.size() + 4;
    } else {
      if (!inner.empty() && text[0] == '$') taken = 2;
      filled += text.substr(0, taken);
    }
    text.remove_prefix(taken);
  }
  return {filled, {}};
}

}  // namespace tally::sim
