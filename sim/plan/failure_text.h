// What a violation says: a headline, and below it lines of evidence, which may quote a program. It
// stays data until it is printed, so that no layout has to tell Tally's words from a program's.
#pragma once

#include <fmt/format.h>

#include <set>
#include <span>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "core/types.h"

namespace tally::sim {

struct FailureText {
  struct Line {
    std::string mark;        // the punctuation that ends the text before it, or ""
    std::string words;       // Tally's own
    std::string quote = {};  // a line that a program has printed

    bool operator==(const Line&) const = default;
  };

  // What a rule of Raft is broken about. An explanation tells how each of these came to be.
  struct Topics {
    std::set<NodeId> nodes;
    std::set<LogIndex> entries;
    std::set<Term> terms;

    // These return how a sentence has it.
    std::string add(NodeId node) { return fmt::format("n{}", nodes.insert(node).first->value()); }
    uint64_t add(LogIndex entry) { return entries.insert(entry).first->value(); }
    uint64_t add(Term term) { return terms.insert(term).first->value(); }
    template <class Other>
    Other add(Other other) {
      return other;
    }

    bool operator==(const Topics&) const = default;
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
  Topics topics;
};

// As fmt::format(), but a node, an entry or a term among the arguments becomes a topic.
template <class... Arguments>
FailureText mentioning(
    fmt::format_string<decltype(FailureText::Topics().add(std::declval<Arguments>()))...> format,
    Arguments... arguments) {
  FailureText text;
  text.headline = fmt::format(format, text.topics.add(std::move(arguments))...);
  return text;
}

}  // namespace tally::sim
