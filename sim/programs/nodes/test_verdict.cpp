#include "sim/programs/nodes/test_verdict.h"

#include <fmt/format.h>

#include <algorithm>
#include <set>

#include "core/text.h"
#include "sim/explain/program_log.h"
#include "sim/plan/failure_id.h"
#include "sim/programs/findings/findings.h"
#include "sim/programs/findings/names.h"

namespace tally::sim {
namespace {

constexpr const char* kAnyTest = "the test";
constexpr const char* kTestCrashes = "crashes";

std::string parting_words(const TestEnd& end) {
  return clause_from(end.cause.symptom.empty() ? exit_text_of(end.exit.value())
                                               : end.cause.symptom);
}

// A runner that starts each test in a process knows only that it has crashed. If different crashes
// have just happened, nothing tells which is this test's.
std::string how_of(const FailedTest& test, const TestEnd& end) {
  if (test.how.empty()) return "fails";
  if (test.how != kTestCrashes || !test.place.empty()) return test.how;
  std::set<std::string> symptoms;
  for (const Ending& crash : end.crashes) {
    if (crash.scene.at <= test.at && test.at - crash.scene.at <= kMoment)
      symptoms.insert(crash.symptom);
  }
  return symptoms.size() == 1 ? with_symptom(test.how, clause_from(*symptoms.begin())) : test.how;
}

Finding finding_of_test(const FailedTest& test, const std::string& how, uint32_t node) {
  const FailureText message = test.name + " " + how + FailureText::quoting("", test.reason);
  return {.oracle = Oracle::kTest,
          .rule = how,
          .message = message.cleaned(kVerdictBytesMax),
          .where = clause_from(test.place),
          .who = clause_from(test.name),
          .case_name = clause_from(test.name),
          .scene = Scene{test.at, node}};
}

Finding finding_of_hang(const TestReport& report, const TestEnd& end) {
  return {.oracle = Oracle::kTest,
          .rule = kTestHangs,
          .message = end.why_late + end.last_words,
          .who = report.running.empty() ? kAnyTest : clause_from(report.running),
          .is_offered = !report.running.empty()};
}

// Returns true if the runner has blamed the end of the command on this test.
bool explains_end(const FailedTest& test, const TestReport& report, const Ending& cause) {
  constexpr size_t kComparedBytes = 24;
  const auto quotes = [&](const std::string& line) {
    return line_has(line, cause.first_line().substr(0, kComparedBytes));
  };
  return test.name == report.running ||
         (!cause.message.empty() && std::ranges::any_of(test.reason, quotes));
}

// Returns nullopt if the end says no more than the failed tests do. REQUIRES: there is an exit.
std::optional<Finding> finding_of_end(const TestReport& report, const TestEnd& end) {
  const Ending& cause = end.cause;
  const std::string how = exit_text_of(*end.exit);
  const bool is_sudden =
      end.exit->signal != 0 || !report.running.empty() || (report.is_cut_short && cause.is_crash());
  const bool is_unexplained =
      end.exit->has_failed() ? report.failed.empty() || is_sudden : report.lacks_last_line;
  const bool is_blamed = std::ranges::any_of(
      report.failed, [&](const FailedTest& test) { return explains_end(test, report, cause); });
  Finding finding{.oracle = Oracle::kTest, .scene = cause.scene};
  if (!report.broken_plan.empty() && !(end.exit->has_failed() && is_unexplained)) {
    finding.rule = "breaks its TAP plan";
    finding.who = kAnyTest;
    finding.message = report.broken_plan;
    finding.is_offered = false;
    return finding;
  }
  if (!is_unexplained || is_blamed) return std::nullopt;

  finding.message = "the test " + how;
  if (!end.exit->has_failed())
    finding.message += fmt::format(", although {} has not printed its last line", report.runner);
  finding.message +=
      cause.message.empty() ? end.last_words : FailureText::quoting("It says:", cause.message);
  const std::string words = parting_words(end);
  if (!report.running.empty()) {
    finding.who = finding.case_name = clause_from(report.running);
    finding.rule = cause.is_crash() ? with_symptom(kTestCrashes, words) : how;
    return finding;
  }
  // Any failure may end with the same words, unless they are those of a crash.
  finding.is_offered = cause.is_crash();
  finding.rule = end.exit->has_failed() ? words : report.runner + " breaks off";
  if (!cause.where.empty()) {
    finding.case_name = finding.rule;
    finding.rule = with_symptom(finding.rule, clause_from(cause.where));
  }
  return finding;
}

}  // namespace

TestVerdict judge_test(const TestReport& report, const TestEnd& end) {
  TestVerdict verdict;
  const bool has_succeeded = end.exit && !end.exit->has_failed();
  for (const FailedTest& test : report.retried)
    verdict.findings.push_back(finding_of_test(test, "passes only on a retry", end.node));
  // TAP needs no exit code.
  if (has_succeeded && !report.failed.empty() && !report.has_sure_failure && !report.is_tap) {
    verdict.remarks = {fmt::format("{} seems to fail, but the exit code is 0",
                                   clause_from(report.failed.front().name))};
    return verdict;
  }
  for (const FailedTest& test : report.failed) {
    Finding& finding =
        verdict.findings.emplace_back(finding_of_test(test, how_of(test, end), end.node));
    if (has_succeeded && !report.is_tap)
      finding.message += FailureText::sentence("The command exits with the code 0 all the same");
  }
  if (!end.exit) {
    verdict.findings.push_back(finding_of_hang(report, end));
  } else if (std::optional<Finding> finding = finding_of_end(report, end)) {
    verdict.findings.push_back(std::move(*finding));
  }

  if (report.unread_failure_count > 0) {
    verdict.unread = {
        .oracle = Oracle::kTest,
        .rule = kUnreadFailures,
        .message = fmt::format("beside the known ones, {} counts {} whose test Tally cannot name",
                               report.runner, counted(report.unread_failure_count, "failure")),
        .who = report.runner,
        .is_offered = false};
  }

  const std::string cached = fmt::format("Go has taken {} from its cache; give it -count=1",
                                         counted(report.cached_count, "package"));
  if (report.cached_count > 0 && report.is_empty) {
    verdict.vacuity = "no test has run, because " + cached;
  } else if (report.runner.empty() && !report.is_empty) {
    if (has_succeeded)
      verdict.remarks.emplace_back(
          "no known test runner reports its tests, so only the exit code is judged");
  } else if (report.passed_count == 0) {
    verdict.vacuity = report.skipped_count == 0
                          ? "the command runs no test"
                          : fmt::format("no test has run, because {} has skipped {}", report.runner,
                                        counted(report.skipped_count, "test"));
  } else if (report.skipped_count > 0) {
    verdict.remarks.push_back(
        fmt::format("{} skips {}", report.runner, counted(report.skipped_count, "test")));
  }
  if (report.cached_count > 0 && !report.is_empty) verdict.remarks.push_back(cached);
  verdict.is_cut_short = !end.exit || end.exit->signal != 0 || report.is_cut_short ||
                         report.lacks_last_line || !report.running.empty();
  if (verdict.is_cut_short)
    verdict.remarks.emplace_back(
        "the program does not get to its end, so any later tests have not run");
  return verdict;
}

}  // namespace tally::sim
