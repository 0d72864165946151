#include "core/cli/command_line.h"

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <CLI/CLI.hpp>
#include <algorithm>
#include <cstdio>
#include <memory>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "core/text.h"
#include "tally_commit.h"

namespace tally::tools {
namespace {

bool is_negative_number(std::string_view word) {
  return word.size() > 1 && word[0] == '-' && word[1] >= '0' && word[1] <= '9';
}

bool is_flag(std::string_view word) {
  return word.size() > 1 && word[0] == '-' && !is_negative_number(word);
}

// Finds the option with the name `flag` in `app` and its subcommands. Returns null if there is
// none.
const CLI::Option* find_option(const CLI::App& app, const std::string& flag) {
  if (const CLI::Option* option = app.get_option_no_throw(flag)) return option;
  for (const CLI::App* subcommand : app.get_subcommands({})) {
    if (const CLI::Option* option = find_option(*subcommand, flag)) return option;
  }
  return nullptr;
}

// Returns the command line rearranged so that CLI11 does not mistake a negative number for a flag.
// For example, `inc hits -5 --json` becomes `inc hits --json -- -5`.
std::vector<std::string> protect_negative_numbers(const CLI::App& app,
                                                  const std::vector<std::string>& words) {
  std::vector<std::string> front;
  std::vector<std::string> back;
  for (size_t i = 0; i < words.size(); ++i) {
    if (words[i] == "--") {
      if (back.empty()) return words;
      back.insert(back.end(), words.begin() + static_cast<std::ptrdiff_t>(i) + 1, words.end());
      break;
    }
    if (!is_flag(words[i])) {
      (back.empty() && !is_negative_number(words[i]) ? front : back).push_back(words[i]);
      continue;
    }
    front.push_back(words[i]);
    const CLI::Option* option = find_option(app, words[i]);
    const bool takes_value = option != nullptr && option->get_items_expected_max() > 0;
    if (takes_value && i + 1 < words.size()) front.push_back(words[++i]);
  }
  if (back.empty()) return words;
  // Put "--" before the first negative number. Otherwise, the argument parser would mistake -5 for
  // a flag. `back` holds that number and the positional arguments after it.
  front.emplace_back("--");
  front.insert(front.end(), back.begin(), back.end());
  return front;
}

// The innermost subcommand that the user has typed, such as `dump` in `tallyctl log dump`. If there
// is no subcommand, this is the program itself.
struct InnermostCommand {
  const CLI::App* command;
  std::string name;  // the full name, such as "tallyctl log dump"
};

InnermostCommand innermost_command(const CLI::App& app) {
  InnermostCommand last{&app, app.get_name()};
  while (!last.command->get_subcommands().empty()) {
    last.command = last.command->get_subcommands().front();
    last.name += " " + last.command->get_name();
  }
  return last;
}

std::vector<std::string> subcommand_names(const CLI::App& command) {
  std::vector<std::string> names;
  for (const CLI::App* each : command.get_subcommands({})) names.push_back(each->get_name());
  return names;
}

std::string suggestion(const std::string& word, const std::vector<std::string>& candidates,
                       std::string_view prefix) {
  const std::string closest = closest_word(word, candidates);
  return closest.empty() ? std::string() : fmt::format(" Did you mean '{}{}'?", prefix, closest);
}

// Returns an error message for a word on the command line that is neither a known flag nor a known
// subcommand.
std::string explain_leftover(const CLI::App& app, const InnermostCommand& at,
                             const std::string& word) {
  if (!is_flag(word)) {
    const std::vector<std::string> names = subcommand_names(*at.command);
    if (names.empty()) return fmt::format("unexpected argument '{}'.", word);
    return fmt::format("there is no subcommand '{}'.{}", word, suggestion(word, names, ""));
  }
  const std::string flag = word.substr(0, word.find('='));
  std::vector<std::string> names;
  for (const CLI::App* command : {at.command, &app}) {
    for (const CLI::Option* option : command->get_options()) {
      names.insert(names.end(), option->get_lnames().begin(), option->get_lnames().end());
    }
  }
  return fmt::format("there is no flag '{}'.{}", flag,
                     suggestion(flag.substr(flag.find_first_not_of('-')), names, "--"));
}

// Returns a message that explains `error` to the user. Where the command-line parser CLI11 has a
// message that is hard to understand, a clearer one is returned instead.
std::string explain(const CLI::App& app, const InnermostCommand& at, const CLI::ParseError& error) {
  for (const std::string& word : app.remaining(/*recurse=*/true)) {
    if (word != "--") return explain_leftover(app, at, word);
  }
  const std::string text = error.what();
  const std::string name = text.substr(0, text.find_first_of(": "));
  if (error.get_name() == "RequiredError") {
    const std::vector<std::string> names = subcommand_names(*at.command);
    if (names.empty()) return fmt::format("'{}' is missing.", name);
    return fmt::format("a subcommand is missing. Give one of: {}.", fmt::join(names, ", "));
  }
  if (error.get_name() == "ArgumentMismatch") {
    const CLI::Option* option = find_option(app, name);
    if (option != nullptr && option->count() > 1) return fmt::format("{} was given twice.", name);
    return fmt::format("{} needs a value.", name);
  }
  return text + ".";
}

// Formats the options for --help. CLI11 by itself prints "--group NAME=counter" and
// "--no-retry{false}". This class puts a default value in brackets after the description instead,
// and leaves out the value that a flag stores.
class HelpFormatter final : public CLI::Formatter {
 public:
  std::string make_option_name(const CLI::Option* option, bool is_positional) const override {
    const std::string name = Formatter::make_option_name(option, is_positional);
    return name.substr(0, name.find('{'));
  }
  std::string make_option_opts(const CLI::Option* option) const override {
    std::string text = Formatter::make_option_opts(option);
    if (!has_default(*option)) return text;
    const std::string value = option->get_default_str();
    // The form depends on the version of CLI11.
    for (const std::string& shown : {"=" + value, " [" + value + "] "}) {
      const size_t at = text.rfind(shown);
      if (at != std::string::npos) return text.erase(at, shown.size());
    }
    return text;
  }
  std::string make_option_desc(const CLI::Option* option) const override {
    const std::string text = Formatter::make_option_desc(option);
    return has_default(*option) ? fmt::format("{} [{}]", text, option->get_default_str()) : text;
  }

 private:
  static bool has_default(const CLI::Option& option) {
    return option.get_items_expected_max() > 0 && !option.get_default_str().empty();
  }
};

// Makes `command` and all its subcommands print their help with HelpFormatter.
void use_help_formatter(CLI::App& command) {
  command.formatter(std::make_shared<HelpFormatter>());
  for (CLI::App* subcommand : command.get_subcommands({})) use_help_formatter(*subcommand);
}

}  // namespace

std::optional<int> parse_command_line(CLI::App& app, int argc, char** argv, int exit_usage) {
  use_help_formatter(app);
  std::vector<std::string> words = protect_negative_numbers(
      app, std::vector<std::string>(argv + std::min(argc, 1), argv + argc));
  std::reverse(words.begin(), words.end());  // CLI11 reads the words from the end of the vector
  try {
    app.parse(std::move(words));
    return std::nullopt;
  } catch (const CLI::ParseError& error) {
    if (error.get_exit_code() == 0) return app.exit(error);
    const InnermostCommand at = innermost_command(app);
    const std::string text = fmt::format("{}: {} See '{} --help'.\n", app.get_name(),
                                         printable(explain(app, at, error)), at.name);
    std::fputs(text.c_str(), stderr);  // fmt::print would throw an exception if stderr is closed
    return exit_usage;
  }
}

std::string file_name_of_program(int argc, char** argv) {
  const std::string path = argc > 0 ? argv[0] : "";
  return path.substr(path.rfind('/') + 1);
}

std::string version_text(const std::string& program) {
  return fmt::format("{}: Tally {}, commit {}", program, version(), commit_id());
}

}  // namespace tally::tools
