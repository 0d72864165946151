#include "sim/programs/machines/errand.h"

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <algorithm>
#include <utility>

#include "core/text.h"
#include "core/user_text.h"
#include "sim/plan/failure_id.h"
#include "sim/programs/machines/assertions.h"

namespace tally::sim {
namespace {

// The lines of a command do not say which of its processes has printed them.
constexpr int kAnyPid = 2;

}  // namespace

Errand::Errand(Programs& programs, Program& program, ProgramStart command, Rules rules)
    : programs_(programs),
      program_(program),
      command_(std::move(command)),
      rules_(std::move(rules)) {}

Errand::~Errand() {
  if (attempt_) program_.machine().end_command(*attempt_);
}

Time Errand::step(Time now) {
  if (is_over()) return kNever;
  Machine& machine = program_.machine();
  if (attempt_) {
    const std::optional<ProgramExit> exit = machine.command_exit(*attempt_);
    if (exit || now >= due_at_) end_attempt(now, exit);
    return is_over() ? kNever : due_at_;
  }
  if (now < due_at_) return due_at_;
  last_lines_.clear();
  endings_ = {};
  if (rules_.is_test) test_output_.emplace();
  attempt_ = machine.start_command(command_, [this](const auto&... line) { on_line(line...); });
  due_at_ = now + rules_.attempt_max;
  return now;
}

void Errand::on_line(std::string_view line, const OutputWrites& writes) {
  constexpr size_t kLineCount = 8;
  constexpr size_t kLineBytesMax = 300;
  if (test_output_) {
    test_output_->add(programs_.now(), without_colours(line));
    endings_.add(kAnyPid, programs_.now(), std::string(line) + "\n");
  }
  if (trimmed(line).empty() ||
      read_printed_assertion(programs_, programs_.who(program_.number()), line))
    return;
  const auto is_in_line = [&](const std::string& text) { return line_has(line, text); };
  if (!sanitizer_report_in(line).empty() ||
      std::ranges::any_of(program_.launch().fails_when, is_in_line)) {
    programs_.findings.remark(rules_.name + " prints a sanitizer's report or a text of fails_when");
  }
  if (last_lines_.size() == kLineCount) last_lines_.pop_front();
  last_lines_.emplace_back(trimmed(without_colours(line)).substr(0, kLineBytesMax));
  if (rules_.shows == Shows::kOutput)
    programs_.write_log(program_.number(), rules_.name + ": ", line, writes);
}

void Errand::end_attempt(Time now, const std::optional<ProgramExit>& exit) {
  if (attempt_) program_.machine().end_command(*attempt_);
  attempt_.reset();
  is_too_slow_ = !exit;
  has_succeeded_ = exit && exit->code == 0 && exit->signal == 0;
  const auto say = [&](const std::string& text) {
    if (rules_.shows != Shows::kNothing) programs_.say(program_.number(), text);
  };
  if (has_succeeded_) return say(rules_.name + " succeeds");
  const std::string how =
      exit ? exit_text_of(*exit) : fmt::format("is killed after {} ms", rules_.attempt_max / ms(1));
  const std::string failure = fmt::format("{} {}", rules_.name, how);
  last_failure_ = failure + output_text();
  last_symptom_ = symptom_or(exit ? how : "has not ended");
  causes_ = exit ? causes_of(*exit) : std::vector<std::string>();
  say(rules_.shows == Shows::kOutput ? failure : last_failure_.text());
  // Each attempt costs the start of a program, so the pauses double, up to two election timeouts.
  const uint64_t doublings = std::min<uint64_t>(failure_count_++, 4);
  due_at_ = now + programs_.setup.election_timeout / 8 * (int64_t{1} << doublings);
}

std::vector<std::string> Errand::causes_of(const ProgramExit& exit) {
  if (!test_output_) return {};
  const TestReport report = test_output_->report();
  std::vector<std::string> all;
  for (const FailedTest& test : report.failed) {
    all.push_back(
        clause_from(fmt::format("{} {}{}{}", test.name, test.how.empty() ? "fails" : test.how,
                                test.place.empty() ? "" : " at ", test.place)));
  }
  // Other commands may crash at the same time. A shell adds this to the signal of its command.
  constexpr int kSignalCode = 128;
  const int signal = exit.signal != 0 ? exit.signal : exit.code - kSignalCode;
  const Ending* crash = program_.command_crash();
  if (crash != nullptr && crash->scene.signal == signal) {
    all.push_back(report.running.empty()
                      ? crash->symptom
                      : with_symptom(clause_from(report.running) + " crashes", crash->symptom));
  }
  if (!all.empty()) return all;
  const Ending end =
      endings_.classify({.pid = kAnyPid, .exit = exit, .ends_program = true}, programs_.now());
  if (end.is_crash() && !end.symptom.empty()) return {end.symptom};
  if (!end.where.empty()) return {end.where};
  return {};
}

FailureText Errand::output_text() const {
  if (last_lines_.empty()) return ", without any output";
  return FailureText::quoting("Its output:", std::vector(last_lines_.begin(), last_lines_.end()))
      .cleaned();
}

// A command's last error says most, because it often begins with warnings.
std::string Errand::symptom_or(const std::string& how) const {
  const auto error = std::find_if(last_lines_.rbegin(), last_lines_.rend(), is_error_line);
  const std::string words =
      last_lines_.empty()
          ? ""
          : LogQuote(error != last_lines_.rend() ? *error : last_lines_.back()).symptom();
  return fmt::format("{}: {}", printable(rules_.name), words.empty() ? how : words);
}

std::string Errand::symptom() const {
  return failure_count_ > 0 ? last_symptom_ : symptom_or("has not ended");
}

FailureText Errand::failure_text() const {
  if (failure_count_ > 0) return last_failure_;
  return printable(rules_.name) + " has not ended" + output_text();
}

}  // namespace tally::sim
