#include "sim/world/run.h"

#include <algorithm>
#include <array>

#include "sim/plan/failure_id.h"
#include "sim/plan/text_format.h"

namespace tally::sim {
namespace {

constexpr std::array<std::string_view, 5> kVerdictNames = {"ok", "violation", "vacuous",
                                                           "undecided", "unsupported"};

}  // namespace

void RunResult::set_violation(Violation found) {
  verdict = Verdict::kViolation;
  violation = std::move(found);
  reason.clear();
}

void RunResult::set_verdict(Verdict other, std::string why) {
  verdict = other;
  violation.reset();
  also.clear();
  reason = std::move(why);
}

std::string to_string(RunResult::Verdict verdict) {
  return std::string(kVerdictNames[static_cast<size_t>(verdict)]);
}

std::optional<RunResult::Verdict> verdict_named(std::string_view name) {
  const auto* found = std::ranges::find(kVerdictNames, name);
  if (found == kVerdictNames.end()) return std::nullopt;
  return static_cast<RunResult::Verdict>(found - kVerdictNames.begin());
}

std::string fingerprint(const RunResult& result) {
  return result.violation ? fingerprint(*result.violation) : to_string(result.verdict);
}

bool learn_spins(const RunResult& result, RunSpec& spec) {
  if (!result.is_unsupported() || !result.test) return false;
  const std::shared_ptr<const TestRun>& calm = spec.subject.calm_test;
  if (result.test->spins.size() <= std::max(spec.spins.size(), calm ? calm->spins.size() : 0))
    return false;
  spec.spins = result.test->spins;
  return true;
}

std::string renaming_advice(const RunResult& result, std::string_view expected) {
  if (!result.violation ||
      !expected.starts_with(fingerprint(Violation{result.violation->oracle, "", {}})))
    return {};
  Expect line;
  line.set_clause(result.violation->clause);
  return ". If an earlier release has named this failure so, write in the file: " +
         print_line(line);
}

bool ends_as(const RunResult& result, std::string_view expected) {
  const auto is_expected = [&](const std::string& alias) {
    return is_expected_failure(expected,
                               fingerprint(Violation{result.violation->oracle, alias, {}}));
  };
  return is_expected_failure(expected, fingerprint(result)) ||
         (result.violation && std::ranges::any_of(result.violation->aliases, is_expected));
}

}  // namespace tally::sim
