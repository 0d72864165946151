#include "sim/programs/nodes/failure_watch.h"

#include <fmt/format.h>

#include <algorithm>

#include "core/text.h"
#include "sim/plan/failure_id.h"
#include "sim/programs/machines/assertions.h"

namespace tally::sim {
namespace {

constexpr Duration kMoment = ms(100);
constexpr int kSigtrap = 5;
constexpr int kSigabrt = 6;

std::string both(const std::string& first, const std::string& second) {
  return second.empty() ? first : with_symptom(first, second);
}

}  // namespace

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

std::string FailureWatch::Marked::symptom() const {
  const std::string words = quote.symptom();
  return words.find(matched) != words.npos ? words : both(matched, words);
}

std::string FailureWatch::with_first_line(const std::string& symptom) const {
  if (lines_.empty()) return symptom;
  const std::string words = lines_.front().quote.symptom();
  return symptom.find(words) != symptom.npos ? symptom : with_symptom(symptom, words);
}

void FailureWatch::report_line(const Marked& marked) {
  program_.blame({.oracle = Oracle::kProcess,
                  .rule = marked.matched.empty() ? "a sanitizer reports an error"
                                                 : "a server prints a failure",
                  .message = fmt::format(
                      "{} prints {}{}", to_string(programs_.who(program_.number())),
                      marked.matched.empty() ? "" : "a text of fails_when: ", marked.quote.text()),
                  .symptom = marked.symptom()},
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
    const std::string reported = lines_.front().symptom();
    std::erase_if(lines_, [&](const Marked& one) { return one.symptom() == reported; });
  } else if (crash_) {
    const ProgramLog& log = program_.log();
    const std::string error = log.symptom(crashed_at_ - kMoment);
    program_.blame(
        {Oracle::kProcess,
         "a process crashes",
         fmt::format("on {}, {}{}", name, text_of(*crash_), log.last_words(crashed_at_ - kMoment)),
         {},
         both(text_of(*crash_), error)},
        crashed_at_, crashed_at_);
  }
  crash_.reset();
  seen_at_.reset();
}

}  // namespace tally::sim
