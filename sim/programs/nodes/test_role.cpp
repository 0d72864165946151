#include "sim/programs/nodes/test_role.h"

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <algorithm>

#include "core/check.h"
#include "core/text.h"
#include "sim/programs/search/test_plans.h"

namespace tally::sim {
namespace {

// Nothing tells how long the run without faults should take. `go test` waits as long.
constexpr Duration kSilenceMax = std::chrono::minutes(10);

std::string fingerprint_of_test(const Finding& finding) {
  return fingerprint(Violation{Oracle::kTest, finding.rule, {}});
}

Finding finding_of_test(const FailedTest& test, uint32_t node) {
  const FailureText message = test.name + " fails" + FailureText::quoting("", test.reason);
  return {.oracle = Oracle::kTest,
          .rule = clause_from(test.name),
          .message = message.cleaned(kVerdictBytesMax),
          .scene = Scene{test.at, node}};
}

}  // namespace

void TestRole::create_node() {
  CHECK(!began_at_, "no fault restarts the host of a test");
  narrate_name();
  run_soon();
}

void TestRole::on_cluster_ready() {
  begins_at_ = programs_.calm_until();
  if (state() == State::kUp) run_soon();
}

void TestRole::heal() {
  resume();
  healed_at_ = programs_.now();
  run_soon();
}

void TestRole::run_node() {
  notes_.clear();
  if (programs_.now() < begins_at_) return set_deadline(on_own_clock(begins_at_));
  if (!began_at_) {
    began_at_ = printed_at_ = programs_.now();
    launch(program_.launch().start);
    program_.machine().close_input();
    return run_soon();
  }
  const Time next = program_.run(now());
  set_deadline(std::min({next, continue_watching(), on_own_clock(judge_if_over())}));
}

void TestRole::read_log(std::string_view line) {
  printed_at_ = programs_.now();
  output_.add(printed_at_, without_colours(line));
}

VirtualTime TestRole::deadline() const {
  if (calm_ == nullptr)
    return std::min(printed_at_ + kSilenceMax, programs_.calm_until() + kTestTimeMax);
  if (!healed_at_) return VirtualTime::max();
  return std::max(*healed_at_, programs_.calm_until()) + 10 * calm_->length +
         programs_.setup.recovers_within;
}

VirtualTime TestRole::judge_if_over() {
  const Machine& machine = program_.machine();
  if (is_judged_ || !(machine.is_running() || machine.exit())) return VirtualTime::max();
  result_.length = (machine.exit() ? programs_.now() : printed_at_) - *began_at_;
  result_.call_count = machine.call_count();
  result_.uses_loopback = machine.loopback_count() > 0;
  if (!machine.exit() && programs_.now() < deadline()) return deadline();
  judge();
  return VirtualTime::max();
}

Finding TestRole::finding_of_hang(const TestReport& report) const {
  const std::string name = report.running.empty() ? "the test" : clause_from(report.running);
  const std::string why =
      calm_ == nullptr || calm_->is_cut_short
          ? ""
          : fmt::format(", although it takes {} ms without faults (--set duration_ms=N adds time)",
                        with_commas(calm_->length / ms(1)));
  return {Oracle::kTest, name + " does not end",
          fmt::format("the program still runs after {} ms{}",
                      with_commas((programs_.now() - programs_.calm_until()) / ms(1)), why) +
              program_.last_words()};
}

// Returns nullopt if the end says no more than the failed tests do.
std::optional<Finding> TestRole::finding_of_end(const TestReport& report) const {
  const std::optional<ProgramExit> exit = program_.machine().exit();
  if (!exit) return finding_of_hang(report);
  const Ending& end = program_.last_ending();
  const auto tells_of_end = [&](const FailedTest& test) {
    const auto quotes = [&](const std::string& line) {
      return line_has(line, end.first_line().substr(0, 24));
    };
    return test.name == report.running ||
           (!end.message.empty() && std::ranges::any_of(test.reason, quotes));
  };
  const bool is_sudden =
      exit->signal != 0 || !report.running.empty() || (report.is_cut_short && end.is_crash());
  if (exit->has_failed() && (report.failed.empty() || is_sudden)) {
    if (std::ranges::any_of(report.failed, tells_of_end)) return std::nullopt;
    return Finding{
        .oracle = Oracle::kTest,
        .rule = clause_from(report.running.empty() ? program_.parting_symptom() : report.running),
        .message = "the test " + program_.exit_text() +
                   (end.message.empty() ? program_.last_words()
                                        : FailureText::quoting("It says:", end.message)),
        .scene = end.scene};
  }
  if (report.broken_plan.empty()) return std::nullopt;
  return Finding{.oracle = Oracle::kTest,
                 .rule = "the test breaks its TAP plan",
                 .message = report.broken_plan,
                 .scene = end.scene};
}

bool TestRole::fails_without_faults(const Finding& finding) const {
  return calm_ == nullptr || calm_->failed.contains(fingerprint_of_test(finding));
}

// A test that has passed despite a lack shows that it can do without. Any other may fail for that.
void TestRole::set_doubtful_aside(std::vector<Finding>& findings) {
  const Machine& machine = program_.machine();
  std::set<std::string> lacks;
  for (const auto& [lack, count] : machine.lacks()) lacks.insert(lack);
  for (const Finding& finding : findings) {
    for (const std::string& lack : machine.refusals_quoted_in(finding.message.text()))
      lacks.insert(lack);
  }
  result_.lacks = lacks;
  for (const auto& [lack, count] : machine.refusals()) result_.lacks.insert(lack);
  for (const std::string& lack : lacks) programs_.findings.remark("the simulator lacks " + lack);
  for (const std::string& lack : programs_.setup.harmless_lacks) lacks.erase(lack);
  if (lacks.empty()) return;

  const bool has_new_lack = calm_ == nullptr || !std::ranges::includes(calm_->lacks, lacks);
  std::vector<std::string> messages;
  std::erase_if(findings, [&](const Finding& one) {
    if (!has_new_lack && !fails_without_faults(one)) return false;
    programs_.findings.remark("a lack may explain the failure of " + one.rule);
    messages.push_back(one.message.text());
    return true;
  });
  const auto is_new = [&](const Finding& one) { return !programs_.findings.is_known(one); };
  if (messages.empty() || std::ranges::any_of(findings, is_new)) return;
  programs_.findings.give_up(
      fmt::format("the simulator lacks {}. That may be why {}{}", fmt::join(lacks, ", "),
                  messages.size() > 1 ? fmt::format("{} tests fail. First, ", messages.size()) : "",
                  messages.front()));
}

void TestRole::judge() {
  is_judged_ = true;
  program_.flush_lines();  // some runners name a test before it runs, and end the line afterwards
  const TestReport report = output_.report();
  const std::optional<ProgramExit> exit = program_.machine().exit();
  std::vector<Finding> findings;
  for (const FailedTest& test : report.failed) {
    if (exit && !exit->has_failed() && !report.is_tap) {
      programs_.findings.remark(
          fmt::format("{} seems to fail, but the exit code is 0", clause_from(test.name)));
    } else {
      findings.push_back(finding_of_test(test, program_.number()));
    }
  }
  if (std::optional<Finding> end = finding_of_end(report)) findings.push_back(std::move(*end));
  if (report.is_empty) programs_.findings.call_vacuous("the command runs no test");
  if (exit) programs_.say(program_.number(), program_.exit_text());
  result_.is_cut_short =
      !exit || exit->signal != 0 || report.is_cut_short || !report.running.empty();
  if (result_.is_cut_short)
    programs_.findings.remark(
        "the program does not get to its end, so any later tests have not run");
  for (const Finding& finding : findings) result_.failed.insert(fingerprint_of_test(finding));
  set_doubtful_aside(findings);
  std::ranges::stable_sort(findings, {}, [&](const Finding& one) {
    return std::pair(one.rule != programs_.spec.sought_clause, fails_without_faults(one));
  });
  programs_.findings.report_independent(findings);
}

}  // namespace tally::sim
