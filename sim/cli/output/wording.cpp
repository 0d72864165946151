#include "sim/cli/output/wording.h"

#include <fmt/format.h>

#include "core/text.h"
#include "sim/cli/output/output.h"
#include "sim/cli/output/style.h"
#include "sim/explain/layout.h"

namespace tally::tools {
namespace {

std::string checked_in_code(const sim::RunResult& result) {
  if (!result.is_ok() || !result.reason.empty()) return {};
  std::string text = "checked: the nodes after every event";
  if (result.ops.total() > 0) text += ", all answers";
  if (!result.liveness_excused) text += ", and the recovery";
  if (result.answers.judged > 0) text += " with " + counted(result.answers.judged, "answer");
  return labelled("", text);
}

// There is nothing to shrink in an error of the cluster file, or in an unmet expectation.
bool is_bug(const sim::Violation& violation) {
  return violation.oracle != sim::Oracle::kSetup && violation.oracle != sim::Oracle::kExpectation;
}

std::string next_row(const sim::RunResult& result, const std::string& flags,
                     const std::string& otherwise) {
  if (!result.violation || !is_bug(*result.violation)) return labelled("next", otherwise);
  return labelled_command("next", fmt::format("{} shrink --seed {} --out story.txtpb{}",
                                              program_name(), result.seed, flags));
}

std::string advice_for_code(const sim::RunResult& result, const std::string& flags) {
  if (result.violation && is_bug(*result.violation)) return next_row(result, flags, {});
  return labelled_command(
      "next", fmt::format("{} explain --seed {}{}", program_name(), result.seed, flags));
}

std::string advice_for_programs(const sim::RunResult& result, const std::string& flags) {
  return next_row(result, flags,
                  "--trace text shows what the programs print, and --calls their system calls");
}

// Strings that follow each other are one, so a long line can still be pasted.
std::string known_lines(const std::string& text) {
  std::string lines;
  std::string rest = "    " + known_line(text);
  while (rest.size() > sim::kColumnCountMax) {
    const size_t gap = rest.rfind(' ', sim::kColumnCountMax - 1);
    if (gap <= rest.find('"') + 1) break;
    lines += rest.substr(0, gap) + "\"\n";
    rest.replace(0, gap, "           \"");
  }
  return lines + rest + "\n";
}

std::string offer_text(const sim::Violation& violation) {
  if (!is_bug(violation)) return {};
  if (!violation.known_as.empty())
    return "  sweeps set this aside, because the cluster file has\n" +
           known_lines(violation.known_as);
  if (violation.offered_text.empty())
    return "  this failure has no name of its own, so to set it aside would hide others too\n";
  return "  to set it aside in sweeps, add to the cluster file:\n" +
         known_lines(violation.offered_text);
}

}  // namespace

const Wording kWordingForCode = {
    .checked = checked_in_code,
    .after_run = advice_for_code,
    .after_violation = [](const sim::Violation&) { return std::string(); },
    .counts_events = true,
    .expects_unsupported = false};

const Wording kWordingForPrograms = {.checked = [](const sim::RunResult&) { return std::string(); },
                                     .after_run = advice_for_programs,
                                     .after_violation = offer_text,
                                     .counts_events = false,
                                     .expects_unsupported = true};

}  // namespace tally::tools
