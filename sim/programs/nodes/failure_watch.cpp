#include "sim/programs/nodes/failure_watch.h"

#include <fmt/format.h>

#include <algorithm>

#include "core/text.h"
#include "sim/plan/failure_id.h"
#include "sim/programs/findings/names.h"
#include "sim/programs/machines/assertions.h"

namespace tally::sim {
namespace {

constexpr const char* kCrashRule = "a process crashes";

std::string frames_of(const Ending& end) {
  return end.scene.stacks.empty() ? "" : top_frames_text(end.scene.stacks[0]);
}

}  // namespace

void FailureWatch::on_line(std::string_view line, const std::string& path) {
  const auto is_in_line = [&](const std::string& text) { return line_has(line, text); };
  const std::vector<std::string>& texts = program_.launch().fails_when;
  if (const std::string report = sanitizer_report_in(line); !report.empty()) {
    lines_.push_back({LogQuote(report), "", programs_.now(), path});
  } else if (!lines_.empty() && lines_.back().path == path && lines_.back().quote.wants_more() &&
             !trimmed(line).empty()) {
    lines_.back().quote.add(without_colours(line));
  } else if (const auto text = std::ranges::find_if(texts, is_in_line); text != texts.end()) {
    lines_.push_back({LogQuote(without_colours(line)), printable(*text), programs_.now(), path});
  } else {
    return;
  }
  seen_at_ = seen_at_.value_or(programs_.now());
  // A sanitizer says more than the end of the node that follows.
  const Marked& last = lines_.back();
  if (last.matched.empty() && !last.quote.wants_more()) report_line(last);
}

void FailureWatch::on_crash(const Ending& crash, std::string when) {
  if (!crash_) crash_ = {crash, std::move(when)};
  seen_at_ = seen_at_.value_or(programs_.now());
}

void FailureWatch::drop_lines_of_data() {
  std::erase_if(lines_, [&](const Marked& one) {
    return !one.path.empty() && !program_.is_log_file(one.path);
  });
}

std::optional<Duration> FailureWatch::time_left() const {
  return seen_at_ ? std::optional(*seen_at_ + kMoment - programs_.now()) : std::nullopt;
}

std::string FailureWatch::Marked::symptom() const {
  const std::string words = quote.symptom();
  return words.find(matched) != words.npos ? words : joined_parts(matched, words);
}

std::string FailureWatch::with_first_line(const std::string& symptom) const {
  if (lines_.empty()) return symptom;
  const std::string words = lines_.front().quote.symptom();
  return symptom.find(words) != symptom.npos ? symptom : with_symptom(symptom, words);
}

Finding FailureWatch::finding_of(const Marked& marked) const {
  // The line is the failure itself, so it stands in the headline, which shrunk stories repeat.
  const std::vector<std::string> lines = marked.quote.lines();
  FailureText says =
      fmt::format("{} {} {}{}", name_, marked.path.empty() ? "prints" : "writes to " + marked.path,
                  marked.matched.empty() ? "" : "a text of fails_when: ", lines.front());
  for (size_t i = 1; i < lines.size(); ++i) says.evidence.push_back({"", "|", lines[i]});
  return {
      .oracle = Oracle::kProcess,
      .rule = marked.matched.empty() ? "a sanitizer reports an error" : "a server prints a failure",
      .message = says + program_.advice_if_starting(),
      .symptom = marked.symptom(),
      .who = program_.launch().title,
      .scene = Scene{marked.at, program_.number()}};
}

void FailureWatch::report_crash() {
  drop_lines_of_data();
  const Crash crash = *std::exchange(crash_, std::nullopt);
  const Ending& end = crash.end;
  const std::string subject = program_.machine().exit() && program_.exit_text() == end.how
                                  ? name_
                                  : "on " + name_ + ", " + end.program;
  const FailureText words = end.message.empty() ? program_.log().last_words(end.began_at)
                                                : FailureText::quoting("It says:", end.message);
  programs_.findings.report({.oracle = Oracle::kProcess,
                             .rule = kCrashRule,
                             .message = fmt::format("{} {}, {}", subject, end.how, crash.when) +
                                        words + program_.advice_if_starting(),
                             .symptom = with_first_line(end.symptom),
                             .where = end.where,
                             .who = program_.launch().title,
                             .scene = end.scene});
}

void FailureWatch::report_exit(const std::string& when, const std::string& rule,
                               const FailureText& advice) {
  drop_lines_of_data();
  const Ending& end = program_.last_ending();
  Finding finding{.oracle = Oracle::kProcess,
                  .rule = rule,
                  .message = fmt::format("{} {}, {}", name_, program_.exit_text(), when) +
                             program_.last_words(),
                  .symptom = joined_parts(with_first_line(program_.symptom()), frames_of(end)),
                  .where = end.where,
                  .who = program_.launch().title,
                  .scene = end.scene};
  if (!end.message.empty() && program_.has_earlier_error(end)) {
    finding.symptom = with_first_line(end.symptom);
    finding.message += FailureText::quoting("Its last:", end.message);
  }
  finding.message += program_.advice_if_starting() + advice;
  programs_.findings.report(finding);
}

void FailureWatch::finish() {
  report();
  for (const Marked& marked : lines_) report_line(marked);
}

void FailureWatch::report() {
  drop_lines_of_data();
  if (!lines_.empty()) {
    report_line(lines_.front());
    const std::string reported = lines_.front().symptom();
    std::erase_if(lines_, [&](const Marked& one) { return one.symptom() == reported; });
  } else if (crash_) {
    report_crash();
  }
  crash_.reset();
  seen_at_.reset();
}

}  // namespace tally::sim
