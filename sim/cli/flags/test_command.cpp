#include "sim/cli/flags/test_command.h"

#include <fmt/format.h>
#include <unistd.h>

#include <algorithm>
#include <cstdlib>
#include <filesystem>
#include <span>
#include <string_view>

#include "core/cli/command_line.h"
#include "sim/cli/output/output.h"

namespace tally::tools {
namespace {

// Returns the position of the `--` before the command, or the number of words.
size_t end_of_flags(CLI::App& app, std::span<char*> words) {
  const std::string_view verb = words.size() > 1 ? words[1] : "";
  const auto takes_test = [&](CLI::App* one) {
    return one->get_name() == verb && one->get_option_no_throw("--cluster") != nullptr;
  };
  if (app.get_subcommands(takes_test).empty()) return words.size();
  for (size_t at = 2; at < words.size(); ++at) {
    const bool is_for_gdb = verb == "debug" && (at + 1 == words.size() || words[at + 1][0] == '-');
    if (words[at] == std::string_view("--") && !is_for_gdb) return at;
  }
  return words.size();
}

std::string take_test_command(std::span<char*> words, SubjectChoice& choice) {
  if (words.empty() || words[0][0] == '-')
    return "give a command after --, and all flags before it";
  if (!choice.source.file.empty())
    return "give either --cluster or a command; in a cluster file, `test` names the node with the "
           "test";
  sim::TestCommand& command = choice.source.command.emplace();
  for (const char* word : words) command.add_argument(word);
  std::error_code error;
  command.set_directory(std::filesystem::current_path(error));
  if (error) return "cannot find the current directory: " + error.message();
  if (!choice.date.empty()) command.set_date(choice.date);
  // Programs, packages and the encoding of text are found through these, so a capsule has them.
  for (const char* name : {"PATH", "HOME", "LANG"}) {
    if (const char* value = std::getenv(name))
      command.add_environment(fmt::format("{}={}", name, value));
  }
  for (const std::string& variable : choice.variables) command.add_environment(variable);
  return {};
}

}  // namespace

std::optional<int> parse_with_test_command(CLI::App& app, int argc, char** argv,
                                           SubjectChoice& choice) {
  const std::span words(argv, static_cast<size_t>(argc));
  const size_t end = end_of_flags(app, words);
  if (const auto exit = parse_command_line(app, static_cast<int>(end), argv, kExitUsage)) {
    const auto is_program = [](const char* word) {
      return std::string_view(word).starts_with("./") && access(word, X_OK) == 0;
    };
    if (exit == kExitUsage && end == words.size() && choice.open_cluster != nullptr && argc > 2 &&
        words[1] == std::string_view("sweep") && std::ranges::any_of(words.subspan(2), is_program))
      usage_error("to sweep a test, put -- before its command");
    return exit;
  }
  std::string error;
  if (end < words.size()) {
    error = take_test_command(words.subspan(end + 1), choice);
  } else if (!choice.date.empty()) {
    error = "--date needs a command after --; a cluster file has the field `date`";
  } else if (!choice.source.file.empty()) {
    for (const std::string& variable : choice.variables)
      choice.source.compose.add_environment(variable);
  } else if (!choice.variables.empty()) {
    error = "--env needs a command after --, or --cluster with a compose project";
  }
  return error.empty() ? std::nullopt : std::optional(usage_error(error));
}

}  // namespace tally::tools
