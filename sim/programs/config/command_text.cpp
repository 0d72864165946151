#include "sim/programs/config/command_text.h"

#include <fmt/format.h>

#include <utility>

#include "core/text.h"
#include "sim/explain/program_log.h"

namespace tally::sim {
namespace {

bool is_among(char c, std::string_view all) { return all.find(c) != std::string_view::npos; }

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
  const std::string small = lower_case(name);
  if (small.size() > 63 || small.find_first_not_of("0123456789.") == std::string::npos ||
      is_among(small[0], ".-") ||
      small.find_first_not_of("abcdefghijklmnopqrstuvwxyz0123456789.-_") != std::string::npos)
    return excerpt(name) + " is no host name, which has up to 63 letters, digits, '.', '-' and '_'";
  const bool is_of_client = small.size() > 6 && small.starts_with("client") &&
                            small.find_first_not_of("0123456789", 6) == std::string::npos;
  if (is_of_client || small == "localhost") return fmt::format("the name {} is taken", name);
  for (const std::string& other : taken) {
    if (lower_case(other) == small)
      return fmt::format("two nodes have the name {0}; write \"{0}{{id}}\"", name);
  }
  return {};
}

std::string program_name_in(const std::vector<std::string>& arguments) {
  constexpr std::string_view kInterpreters[] = {"env",  "sh",   "bash", "dash", "python",
                                                "node", "perl", "ruby", "java"};
  std::string name;
  constexpr std::string_view kOptionsWithValue[] = {"-cp",
                                                    "-classpath",
                                                    "--class-path",
                                                    "-p",
                                                    "--module-path",
                                                    "--add-opens",
                                                    "--add-exports",
                                                    "-r",
                                                    "--require",
                                                    "-I",
                                                    "-W",
                                                    "-X",
                                                    "-o",
                                                    "-u"};
  for (size_t i = 0; i < arguments.size(); ++i) {
    const std::string& word = arguments[i];
    // Python's -u and -I take no value.
    const bool is_python_switch = name.starts_with("python") && (word == "-u" || word == "-I");
    if (!name.empty() && !is_python_switch && std::ranges::count(kOptionsWithValue, word) > 0) ++i;
    if (!name.empty() && (word.starts_with('-') || word.find('=') != word.npos)) continue;
    if (!name.empty() && word.find_first_of(" \n") != word.npos) break;  // the text of a script
    name = word.substr(word.rfind('/') + 1);
    if (std::ranges::count(kInterpreters, name.substr(0, name.find_first_of("0123456789"))) == 0)
      break;
  }
  return name;
}

}  // namespace tally::sim
