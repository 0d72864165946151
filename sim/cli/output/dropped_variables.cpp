#include "sim/cli/output/dropped_variables.h"

#include <fmt/format.h>
#include <fmt/ranges.h>
#include <unistd.h>

#include <algorithm>
#include <set>
#include <string_view>

#include "sim/cli/output/style.h"

namespace tally::tools {
namespace {

// Every shell has these, and no suite has a switch among them. The simulator sets some itself.
bool is_usual(std::string_view name) {
  constexpr std::string_view kNames[] = {"_",      "COLORTERM", "EDITOR",    "HOME", "HOSTNAME",
                                         "LANG",   "LOGNAME",   "LS_COLORS", "MAIL", "NO_COLOR",
                                         "OLDPWD", "PAGER",     "PATH",      "PWD",  "SHELL",
                                         "SHLVL",  "TERM",      "USER"};
  constexpr std::string_view kBeginnings[] = {"BASH_FUNC_", "LC_", "LESS", "SSH_", "TMUX", "XDG_"};
  return std::ranges::count(kNames, name) > 0 ||
         std::ranges::any_of(kBeginnings, [&](auto one) { return name.starts_with(one); });
}

std::string_view name_in(std::string_view variable) {
  return variable.substr(0, variable.find('='));
}

}  // namespace

std::string dropped_variables_row(const sim::Subject& subject, const sim::TestRun* test) {
  if (test == nullptr || test->skipped_count == 0) return {};
  const auto& command = subject.source.command;
  // A cluster file gives its variables whatever the shell has.
  if (!command) return labelled("note", "the test has only the variables that its file gives it");
  std::set<std::string_view> names;
  for (char** variable = environ; *variable != nullptr; ++variable) {
    if (!is_usual(name_in(*variable))) names.insert(name_in(*variable));
  }
  for (const std::string& given : command->environment()) names.erase(name_in(given));
  if (names.empty()) return {};
  return labelled("note", fmt::format("tests were skipped. These variables of yours were dropped, "
                                      "and --env NAME passes one: {}",
                                      fmt::join(names, ", ")));
}

}  // namespace tally::tools
