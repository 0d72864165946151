#include "sim/cli/output/style.h"

#include <fmt/format.h>
#include <unistd.h>

#include "core/text.h"
#include "sim/cli/output/output.h"
#include "sim/explain/layout.h"
#include "sim/explain/plain_words.h"

namespace tally::tools {
namespace {

std::string label_column(std::string_view label) {
  return fmt::format("{:<7} ", label.empty() ? "" : fmt::format("{}:", label));
}

}  // namespace

std::string badge(std::string_view word, int exit_code) {
  if (!has_colours(STDOUT_FILENO)) return std::string(word);
  return coloured(word, exit_code == kExitOk          ? sim::Colour::kGreen
                        : exit_code == kExitViolation ? sim::Colour::kRed
                                                      : sim::Colour::kYellow);
}

std::string labelled(std::string_view label, std::string_view text) {
  return text.empty() ? "" : sim::wrapped(label_column(label), text);
}

std::string labelled_command(std::string_view label, std::string_view command) {
  return command.empty() ? "" : label_column(label) + printable(command) + "\n";
}

std::string headline(std::string_view word, int exit_code, std::string_view text) {
  return sim::wrapped(fmt::format("{}  ", word), text)
      .replace(0, word.size(), badge(word, exit_code));
}

std::string verdict_line(int exit_code, std::string_view text) {
  return headline(exit_code == kExitOk ? "PASSED" : "FAILED", exit_code, text);
}

std::string verdict_line(const sim::RunResult& result) {
  std::string text = fmt::format("seed {}", result.seed);
  if (result.violation) {
    text += ": " + sim::failure_name(fingerprint(result));
  } else if (!result.is_ok()) {
    text += fmt::format(" is {}, and so proves nothing", to_string(result.verdict));
  } else if (!result.reason.empty()) {
    text += " ends as its scenario expects";
  }
  // A long name stands in full above, and the verdict must be in the last line.
  constexpr size_t kRoom = sim::kColumnCountMax - std::string_view("FAILED   ...").size();
  text = printable(text);
  if (text.size() > kRoom) text.replace(text.rfind(' ', kRoom), text.npos, " ...");
  return verdict_line(exit_code(result), text);
}

std::string failure_text(sim::RunResult::Verdict verdict, std::string_view fingerprint,
                         uint64_t seed, const sim::FailureText& message) {
  return headline(verdict == sim::RunResult::Verdict::kViolation ? "FAIL" : "UNSURE",
                  exit_code(verdict),
                  fmt::format("seed {}: {}", seed, sim::failure_name(fingerprint))) +
         sim::message_text(message);
}

}  // namespace tally::tools
