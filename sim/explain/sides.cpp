#include "sim/explain/sides.h"

#include <fmt/format.h>

#include <algorithm>
#include <cctype>
#include <set>
#include <string_view>
#include <utility>

#include "core/integers.h"

namespace tally::sim {
namespace {

using State = Story::NodeState;

// Adds the numbers that follow the word `prefix` in `text`.
template <class Number>
void add_numbers(std::string_view text, std::string_view prefix, std::set<Number>& numbers) {
  for (size_t at = text.find(prefix); at != text.npos; at = text.find(prefix, at + 1)) {
    if (at > 0 && std::isalnum(static_cast<unsigned char>(text[at - 1])) != 0) continue;
    const uint64_t number = leading_integer<uint64_t>(text.substr(at + prefix.size())).value_or(0);
    if (number > 0 && numbers.size() < 4) numbers.emplace(number);
  }
}

// The code under test has only words for a failed check. Most write "n2", "term 3" and "entry 4".
FailureText::Topics topics_in_own_words(std::string_view text) {
  FailureText::Topics topics;
  for (const char* prefix : {"entry ", "index ", "entries up to "})
    add_numbers(text, prefix, topics.entries);
  add_numbers(text, "term ", topics.terms);
  add_numbers(text, "n", topics.nodes);
  return topics;
}

class Sides {
 public:
  Sides(const Violation& violation, const Story& story) : story_(story) {
    const bool is_own = violation.oracle == Oracle::kCheck || violation.oracle == Oracle::kSystem;
    FailureText::Topics topics =
        is_own ? topics_in_own_words(violation.message.text()) : violation.message.topics;
    topics.entries.insert(violation.entry);
    topics.entries.erase(LogIndex(0));
    topics.terms.erase(Term(0));
    // These rules forbid what a node does after the newest of these entries was committed.
    constexpr Oracle kOfCommits[] = {Oracle::kReads, Oracle::kLeaderCompleteness};
    if (std::ranges::count(kOfCommits, violation.oracle) > 0 && !topics.entries.empty())
      contradicted_ = *topics.entries.rbegin();
    for (const NodeId node : topics.nodes) nodes_.insert(node.value());
    for (const LogIndex entry : topics.entries) add_entry(entry);
    for (const Term term : topics.terms) add_term(term);
  }

  std::vector<TraceLine> lines;

 private:
  void add(uint64_t event, VirtualTime at, uint32_t host, std::string text) {
    lines.push_back(
        {.at = at, .who = Who::node(host + 1), .words = std::move(text), .event = event});
  }

  // Adds the first state that `matches` of each named node. With `with_first_of_all`, also the
  // first of any node, which then counts as named.
  template <class Matches, class Words>
  void add_firsts(bool with_first_of_all, Matches matches, Words words) {
    std::set<uint32_t> told;
    for (const State& state : story_.node_states()) {
      if (told.contains(state.host) || !matches(state)) continue;
      if (with_first_of_all && told.empty()) nodes_.insert(state.host + 1);
      if (!nodes_.contains(state.host + 1)) continue;
      told.insert(state.host);
      add(state.event, state.at, state.host, words(state));
    }
  }

  void add_entry(LogIndex index) {
    const uint64_t number = index.value();
    const size_t first_commit = lines.size();
    add_firsts(
        true, [&](const State& state) { return state.commit_index >= index; },
        [&](const State& /*state*/) { return fmt::format("has committed entry {}", number); });
    if (index == contradicted_ && first_commit < lines.size())
      lines[first_commit].mark = TraceLine::Mark::kContradicted;
    add_firsts(
        false, [&](const State& state) { return state.applied_index >= index; },
        [&](const State& /*state*/) { return fmt::format("has applied entry {}", number); });
    for (const Story::LogEntry& entry : story_.log_entries()) {
      if (entry.index != index || !nodes_.contains(entry.host + 1)) continue;
      add(entry.event, entry.at, entry.host,
          fmt::format("has entry {} of term {}: {}", number, entry.term.value(), entry.text));
    }
  }

  void add_term(Term term) {
    add_firsts(
        true, [&](const State& state) { return state.term == term && state.is_leader(); },
        [&](const State& /*state*/) { return fmt::format("leads in term {}", term.value()); });
    add_firsts(
        false, [&](const State& state) { return state.term == term; },
        [&](const State& /*state*/) { return fmt::format("is in term {}", term.value()); });
    add_firsts(
        false, [&](const State& state) { return state.term == term && state.voted_for != kNoNode; },
        [&](const State& state) {
          return fmt::format("has voted for n{} in term {}", state.voted_for.value(), term.value());
        });
  }

  const Story& story_;
  std::set<uint64_t> nodes_;
  LogIndex contradicted_;
};

}  // namespace

std::vector<TraceLine> sides_of(const Violation& violation, const Story& story) {
  return Sides(violation, story).lines;
}

}  // namespace tally::sim
