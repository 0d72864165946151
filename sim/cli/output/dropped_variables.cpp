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

// Every shell has these, and no suite has a switch among them.
bool is_usual(std::string_view name) {
  constexpr std::string_view kNames[] = {
      "_",      "COLORTERM", "EDITOR", "HOME", "HOSTNAME", "LANG",  "LOGNAME", "LS_COLORS", "MAIL",
      "OLDPWD", "PAGER",     "PATH",   "PWD",  "SHELL",    "SHLVL", "TERM",    "USER"};
  constexpr std::string_view kBeginnings[] = {"BASH_FUNC_", "LC_", "LESS", "SSH_", "TMUX", "XDG_"};
  return std::ranges::count(kNames, name) > 0 ||
         std::ranges::any_of(kBeginnings, [&](auto one) { return name.starts_with(one); });
}

std::string_view name_in(std::string_view variable) {
  return variable.substr(0, variable.find('='));
}

}  // namespace

std::string dropped_variables_row(const sim::Subject& subject, const sim::TestRun* test,
                                  bool has_passed) {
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
  // Most suites skip a few tests in any case, and some shells have a hundred variables.
  const size_t shown_count = has_passed ? std::min<size_t>(names.size(), 6) : names.size();
  const std::string rest =
      shown_count < names.size() ? fmt::format(" and {} more", names.size() - shown_count) : "";
  names.erase(std::next(names.begin(), static_cast<ptrdiff_t>(shown_count)), names.end());
  return labelled("note", fmt::format("tests were skipped. These variables of yours were dropped, "
                                      "and --env NAME passes one: {}{}",
                                      fmt::join(names, ", "), rest));
}

}  // namespace tally::tools
