// What a violation says: a headline, and below it lines of evidence, which may quote a program. It
// stays data until it is printed, so that no layout has to tell Tally's words from a program's.
#pragma once

#include <span>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

namespace tally::sim {

struct FailureText {
  struct Line {
    std::string mark;        // the punctuation that ends the text before it, or ""
    std::string words;       // Tally's own
    std::string quote = {};  // a line that a program has printed

    bool operator==(const Line&) const = default;
  };

  FailureText() = default;
  // Most failures need only a headline, so a string converts silently.
  // NOLINTBEGIN(google-explicit-constructor)
  FailureText(std::string words) : headline(std::move(words)) {}
  FailureText(const char* words) : headline(words) {}
  // NOLINTEND(google-explicit-constructor)

  // These two have no headline, and are made to be appended.
  static FailureText sentence(std::string words, std::string mark = ".");
  // `label`, such as "It says:", stands before the first of `lines`. Without one, they follow a
  // colon.
  static FailureText quoting(std::string label, std::span<const std::string> lines);

  // The headline of `more` continues the last line, unless that ends with a quote.
  FailureText& operator+=(const FailureText& more);
  friend FailureText operator+(FailureText first, const FailureText& more) { return first += more; }
  bool operator==(const FailureText&) const = default;

  bool empty() const { return headline.empty() && evidence.empty(); }
  // All in one line, as JSON and capsules have it.
  std::string text() const;
  // The headline, and each line of evidence. No punctuation is added to a quote.
  std::vector<std::string> lines() const;
  // Makes each part printable(), and drops what lies beyond `bytes_max` of all.
  FailureText cleaned(size_t bytes_max = std::string::npos) const;

  std::string headline;
  std::vector<Line> evidence;
};

}  // namespace tally::sim
