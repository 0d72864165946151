#include "lib/simulator/wording.h"

#include <fmt/format.h>

#include "lib/simulator/output.h"

namespace tally::tools {
namespace {

std::string advice_for_code(const sim::RunResult& result, const std::string& /*flags*/) {
  if (result.violation) {
    return fmt::format(
        "next: `{0} shrink` makes this run small, and `{0} explain` shows what led to the "
        "failure\n",
        program_name());
  }
  const bool has_passed = result.is_ok() && result.reason.empty();
  const std::string checked = fmt::format(
      "checked: the nodes after every event, the answers to the clients{}{}\n",
      result.liveness_excused ? "" : ", and the recovery from the faults",
      result.answers.judged == 0
          ? ""
          : fmt::format(";\n         {} answers, in the last phase, also had to succeed",
                        result.answers.judged));
  return fmt::format(
      "{}next: add --trace text to follow this run, or --parameters to see all its settings;\n"
      "      `{} play` shows a run in your browser, and `{} sweep --seeds 1..1000` tries many\n",
      has_passed ? checked : "", program_name(), program_name());
}

std::string shrink_advice(uint64_t seed, const std::string& flags) {
  return fmt::format(
      "next: {0} shrink --seed {1}{2} --out story.txtpb\n      {0} explain story.txtpb\n",
      program_name(), seed, flags);
}

std::string offer_text(const sim::Violation& violation, const std::string& introduction) {
  if (violation.offered_text.empty())
    return "this failure has no name of its own, so to set it aside would hide others too\n";
  return introduction + known_line(violation.offered_text) + "\n";
}

std::string advice_for_programs(const sim::RunResult& result, const std::string& flags) {
  // There is nothing to shrink in an error of the cluster file, or in an unmet expectation.
  if (exit_code(result) != kExitViolation || result.violates(sim::Oracle::kExpectation))
    return "hint: --trace text shows what the programs print, and --calls their system calls\n";
  const std::string aside =
      result.is_known()
          ? "sweeps set this aside, because the cluster file has " +
                known_line(result.violation->known_as) + "\n"
          : offer_text(*result.violation, "to set it aside in sweeps, add to the cluster file: ");
  return aside + shrink_advice(result.seed, flags);
}

std::string offer_in_sweep(const sim::Violation& violation) {
  if (violation.oracle == sim::Oracle::kExpectation) return {};
  return "  " + offer_text(violation, "to set it aside: ");
}

}  // namespace

const Wording kWordingForCode = {
    .after_run = advice_for_code,
    .after_violation = [](const sim::Violation&) { return std::string(); },
    .after_sweep = [](uint64_t, const std::string&) { return std::string(); },
    .counts_events = true,
    .expects_unsupported = false};

const Wording kWordingForPrograms = {.after_run = advice_for_programs,
                                     .after_violation = offer_in_sweep,
                                     .after_sweep = shrink_advice,
                                     .counts_events = false,
                                     .expects_unsupported = true};

}  // namespace tally::tools
