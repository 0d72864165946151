#include "sim/programs/command_text.h"

#include <fmt/format.h>

#include <utility>

namespace tally::sim {
namespace {

bool is_among(char c, std::string_view all) { return all.find(c) != std::string_view::npos; }

std::string in_small_letters(std::string_view text) {
  std::string small(text);
  for (char& c : small) c = c >= 'A' && c <= 'Z' ? static_cast<char>(c - 'A' + 'a') : c;
  return small;
}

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

CommandWords split_command(std::string_view command) {
  CommandWords split;
  char quote = 0;
  bool is_in_word = false;
  for (size_t at = 0; at < command.size(); ++at) {
    const char c = command[at];
    const std::string_view rest = command.substr(at);
    if (quote != '\'' && (rest.starts_with("\\\n") || rest.starts_with("\\\r\n"))) {
      at += rest.find('\n');  // the line is continued
      continue;
    }
    if (quote == 0 && is_among(c, " \t\r\n")) {
      is_in_word = false;
      continue;
    }
    if (!std::exchange(is_in_word, true)) split.words.emplace_back();
    if (c == '\\' && quote != '\'') {
      if (++at == command.size()) return {.error = "the command ends with a backslash"};
      if (quote != 0 && !is_among(command[at], "\"\\$`")) split.words.back() += c;
      split.words.back() += command[at];
    } else if (quote == 0 && is_among(c, "'\"")) {
      quote = c;
    } else if (quote != 0 && c == quote) {
      quote = 0;
    } else if (quote == 0 && is_among(c, "|&;<>`$")) {
      return {.error = fmt::format(
                  "no shell runs the command: put '{}' in quotes, or write sh -c '...'", c)};
    } else {
      split.words.back() += c;
    }
  }
  if (quote != 0) return {.error = fmt::format("the quote {} is not closed", quote)};
  return split;
}

std::optional<Variable> read_variable(std::string_view text) {
  const size_t equals = text.find('=');
  if (equals == std::string_view::npos) return std::nullopt;
  std::string_view name = trimmed(text.substr(0, equals));
  if (name.starts_with("export ")) name = trimmed(name.substr(7));
  if (name.empty() || name.find_first_of(" \t\n") != std::string_view::npos) return std::nullopt;
  const std::string_view value = text.substr(equals + 1);
  return Variable{std::string(name), std::string(text[equals - 1] == ' ' ? trimmed(value) : value)};
}

std::string host_name_error(const std::string& name, const std::vector<std::string>& taken) {
  const std::string small = in_small_letters(name);
  if (small.size() > 63 || small.find_first_not_of("0123456789.") == std::string::npos ||
      is_among(small[0], ".-") ||
      small.find_first_not_of("abcdefghijklmnopqrstuvwxyz0123456789.-_") != std::string::npos)
    return excerpt(name) + " is no host name, which has up to 63 letters, digits, '.', '-' and '_'";
  const bool is_of_client = small.size() > 6 && small.starts_with("client") &&
                            small.find_first_not_of("0123456789", 6) == std::string::npos;
  if (is_of_client || small == "localhost") return fmt::format("the name {} is taken", name);
  for (const std::string& other : taken) {
    if (in_small_letters(other) == small)
      return fmt::format("two nodes have the name {0}; write \"{0}{{id}}\"", name);
  }
  return {};
}

std::vector<std::string> placeholders_in_capitals(std::string_view text,
                                                  const Placeholders& values) {
  std::vector<std::string> found;
  for (size_t at = text.find('{'); at != std::string_view::npos; at = text.find('{', at + 1)) {
    constexpr size_t kPlaceholderBytesMax = 8;
    const std::string_view head = text.substr(at, kPlaceholderBytesMax);
    const std::string name = placeholder_at(in_small_letters(head));
    if (!values.contains(name) || placeholder_at(head) == name) continue;
    if (at == 0 || !is_among(text[at - 1], "${"))
      found.emplace_back(head.substr(0, name.size() + 2));
  }
  return found;
}

std::string with_small_placeholders(std::string word, const Placeholders& values) {
  if (word.find_first_of(" \t\n'\"$") != std::string::npos) return word;
  for (const std::string& typed : placeholders_in_capitals(word, values)) {
    word.replace(word.find(typed), typed.size(), in_small_letters(typed));
  }
  return word;
}

CleanText fill_placeholders(std::string_view text, const Placeholders& values,
                            const std::function<std::string(const std::string&)>& value_of) {
  std::string filled;
  while (!text.empty()) {
    const std::string name = placeholder_at(text);
    const std::string inner = is_among(text[0], "{$") ? placeholder_at(text.substr(1)) : "";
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
