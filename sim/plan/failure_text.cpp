#include "sim/plan/failure_text.h"

#include <algorithm>

#include "core/text.h"

namespace tally::sim {
namespace {

std::string text_of_evidence(const FailureText::Line& line) {
  return line.quote.empty() ? line.words : line.words + " " + line.quote;
}

}  // namespace

FailureText FailureText::sentence(std::string words, std::string mark) {
  FailureText made;
  if (!words.empty()) made.evidence.push_back({std::move(mark), std::move(words)});
  return made;
}

FailureText FailureText::quoting(std::string label, std::span<const std::string> lines) {
  FailureText made;
  for (const std::string& line : lines) made.evidence.push_back({"", "|", line});
  if (lines.empty()) return made;
  made.evidence[0].mark = label.empty() ? ":" : ".";
  if (!label.empty()) made.evidence[0].words = std::move(label);
  return made;
}

FailureText& FailureText::operator+=(const FailureText& more) {
  if (evidence.empty()) {
    headline += more.headline;
  } else if (evidence.back().quote.empty()) {
    evidence.back().words += more.headline;
  } else if (!more.headline.empty()) {
    evidence.push_back({"", more.headline});
  }
  evidence.insert(evidence.end(), more.evidence.begin(), more.evidence.end());
  topics.nodes.insert(more.topics.nodes.begin(), more.topics.nodes.end());
  topics.entries.insert(more.topics.entries.begin(), more.topics.entries.end());
  topics.terms.insert(more.topics.terms.begin(), more.topics.terms.end());
  return *this;
}

std::string FailureText::text() const {
  std::string all = headline;
  for (const Line& line : evidence) all += line.mark + " " + text_of_evidence(line);
  return all;
}

std::vector<std::string> FailureText::lines() const {
  std::vector<std::string> all;
  if (!headline.empty()) all.push_back(headline);
  bool follows_own_words = !all.empty();
  for (const Line& line : evidence) {
    if (follows_own_words) all.back() += line.mark;
    all.push_back(text_of_evidence(line));
    follows_own_words = line.quote.empty();
  }
  return all;
}

FailureText FailureText::cleaned(size_t bytes_max) const {
  bool is_cut = false;
  const auto fit = [&](std::string_view part) -> std::string {
    if (is_cut) return {};
    // Many messages end with the output of a program.
    if (part.ends_with('\n')) part.remove_suffix(1);
    is_cut = part.size() > bytes_max;
    part = part.substr(0, bytes_max);
    bytes_max -= part.size();
    return printable(part) + (is_cut ? "..." : "");
  };
  FailureText clean = fit(headline);
  clean.topics = topics;
  for (const Line& line : evidence) {
    if (is_cut) break;
    std::string words = fit(line.words);
    clean.evidence.push_back({line.mark, std::move(words), fit(line.quote)});
  }
  return clean;
}

}  // namespace tally::sim
