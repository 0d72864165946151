#include "sim/programs/failure_watch.h"

#include <fmt/format.h>

#include <algorithm>

#include "core/text.h"
#include "sim/plan/failure_id.h"

namespace tally::sim {
namespace {

constexpr Duration kMoment = ms(100);
constexpr int kSigtrap = 5;
constexpr int kSigabrt = 6;

std::string both(const std::string& first, const std::string& second) {
  return second.empty() ? first : with_symptom(first, second);
}

// gcc's UndefinedBehaviorSanitizer prints no summary, but only "FILE:LINE:COLUMN: runtime error: ".
bool reports_undefined_behaviour(std::string_view line) {
  size_t end = line.find(": runtime error: ");
  for (int i = 0; i < 2; ++i) {
    if (end == line.npos) return false;
    end = line.substr(0, end).find_last_not_of("0123456789");
    if (end == line.npos || line[end] != ':') return false;
  }
  return true;
}

}  // namespace

std::string sanitizer_report_in(std::string_view line) {
  const std::string plain = without_colours(line);
  line = plain;
  if (line == "WARNING: DATA RACE" || reports_undefined_behaviour(line))
    return printable(line.substr(0, 300));
  const size_t summary = line.find("SUMMARY: ");
  if (summary == line.npos || line.substr(summary + 9, 28).find("Sanitizer: ") == line.npos)
    return {};
  return printable(line.substr(summary, 300));
}

void FailureWatch::on_line(std::string_view line) {
  const auto is_in_line = [&](const std::string& text) { return line_has(line, text); };
  const std::vector<std::string>& texts = program_.launch().fails_when;
  if (const std::string report = sanitizer_report_in(line); !report.empty()) {
    lines_.push_back({LogQuote(report), "", programs_.now()});
  } else if (!lines_.empty() && lines_.back().quote.wants_more() && !trimmed(line).empty()) {
    lines_.back().quote.add(without_colours(line));
  } else if (const auto text = std::ranges::find_if(texts, is_in_line); text != texts.end()) {
    lines_.push_back({LogQuote(without_colours(line)), printable(*text), programs_.now()});
  } else {
    return;
  }
  seen_at_ = seen_at_.value_or(programs_.now());
  // A sanitizer says more than the end of the node that follows.
  const Marked& last = lines_.back();
  if (last.matched.empty() && !last.quote.wants_more()) report_line(last);
}

bool FailureWatch::take(const Crash& crash, bool may_abort) {
  if (crash.is_of_command || crash.signal == kSigtrap || (crash.signal == kSigabrt && may_abort))
    return false;
  if (crash_) return true;
  crash_ = crash;
  crashed_at_ = programs_.now();
  seen_at_ = seen_at_.value_or(crashed_at_);
  return true;
}

std::optional<Duration> FailureWatch::time_left() const {
  return seen_at_ ? std::optional(*seen_at_ + kMoment - programs_.now()) : std::nullopt;
}

std::string FailureWatch::Marked::clause() const {
  const std::string words = quote.symptom();
  return both(matched.empty() ? "a sanitizer reports an error" : "a server prints a failure",
              words.find(matched) != words.npos ? words : both(matched, words));
}

std::string FailureWatch::with_first_line(const std::string& clause) const {
  if (lines_.empty()) return clause;
  const std::string words = lines_.front().quote.symptom();
  return clause.find(words) != clause.npos ? clause : with_symptom(clause, words);
}

void FailureWatch::report_line(const Marked& marked) {
  program_.blame(
      marked.clause(),
      fmt::format("{} prints {}{}", to_string(programs_.who(program_.number())),
                  marked.matched.empty() ? "" : "a text of fails_when: ", marked.quote.text()),
      marked.at);
}

void FailureWatch::finish() {
  report();
  for (const Marked& marked : lines_) report_line(marked);
}

void FailureWatch::report() {
  const std::string name = to_string(programs_.who(program_.number()));
  if (!lines_.empty()) {
    report_line(lines_.front());
    const std::string reported = lines_.front().clause();
    std::erase_if(lines_, [&](const Marked& one) { return one.clause() == reported; });
  } else if (crash_) {
    const ProgramLog& log = program_.log();
    const std::string error = log.symptom(crashed_at_ - kMoment);
    program_.blame(
        with_symptom("a process crashes", both(text_of(*crash_), error)),
        fmt::format("on {}, {}{}", name, text_of(*crash_), log.last_words(crashed_at_ - kMoment)),
        crashed_at_, crashed_at_);
  }
  crash_.reset();
  seen_at_.reset();
}

}  // namespace tally::sim
