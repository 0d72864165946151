#include "sim/explain/node_states.h"

#include <fmt/format.h>

#include <map>
#include <vector>

#include "core/wire/entry.h"
#include "sim/explain/layout.h"
#include "sim/world/narrator.h"

namespace tally::sim {
namespace {

using State = Story::NodeState;

std::string role_text(const State& state) {
  const char* role = state.is_leader()                       ? "leader"
                     : state.role == NodeRole::kPreCandidate ? "pre-candidate"
                     : state.role != NodeRole::kFollower     ? "candidate"
                     : state.votes                           ? "follower"
                     : state.is_member                       ? "learner"
                                                             : "no member";
  std::string text = fmt::format("{} in term {}", role, state.term.value());
  if (state.voted_for == kForgottenVote) {
    text += ", has forgotten its vote";
  } else if (state.voted_for != kNoNode) {
    text += fmt::format(", voted for n{}", state.voted_for.value());
  }
  return state.is_repairing ? text + ", under repair" : text;
}

// Such as "1..4 of term 1, 5 of term 3".
std::string log_text(const Story& story, const State& state) {
  constexpr size_t kTermCountMax = 4;
  std::map<LogIndex, Term> terms;
  for (const Story::LogEntry& entry : story.log_entries()) {
    if (entry.host == state.host && entry.event <= state.event) terms[entry.index] = entry.term;
  }
  std::vector<std::string> parts;
  if (state.base_index > LogIndex(0))
    parts.push_back(fmt::format("compacted up to {}", state.base_index.value()));
  for (LogIndex first = state.base_index + 1, last = first; last <= state.last_index; ++last) {
    if (last < state.last_index && terms[last + 1] == terms[last]) continue;
    parts.push_back(fmt::format("{}{} of term {}", first.value(),
                                first == last ? "" : fmt::format("..{}", last.value()),
                                terms[last].value()));
    first = last + 1;
  }
  if (parts.size() > kTermCountMax) {
    parts.erase(parts.begin(), parts.end() - kTermCountMax);
    parts.insert(parts.begin(), "...");
  }
  std::string text;
  for (const std::string& part : parts) add_to_list(text, ", ", part);
  return text.empty() ? "empty" : text;
}

std::string detail_of(const Story& story, Story::Topic topic, const State& state, VirtualTime at) {
  std::string text;
  for (const Story::Detail& detail : story.details(topic)) {
    if (detail.host == state.host && detail.at <= at) text = detail.text;
  }
  return text;
}

}  // namespace

std::string node_states_text(const Story& story, VirtualTime at) {
  std::map<uint32_t, const State*> states;
  for (const State& state : story.node_states()) {
    if (state.at <= at) states[state.host] = &state;
  }
  std::string text;
  std::map<std::string, std::string> believers;  // by the members that they know
  for (const auto& [host, state] : states) {
    const std::string name = to_string(Who::node(host + 1));
    std::string words = "down";
    if (state->host_state != Host::State::kDown) {
      words = state->host_state == Host::State::kPaused   ? "paused "
              : state->host_state == Host::State::kFrozen ? "frozen "
                                                          : "";
      words += fmt::format("{}; log {}; durable {}, committed {}, applied {}", role_text(*state),
                           log_text(story, *state), state->durable_index.value(),
                           state->commit_index.value(), state->applied_index.value());
      add_to_list(words, "; ", detail_of(story, Story::Topic::kFollowers, *state, at));
      add_to_list(believers[detail_of(story, Story::Topic::kMembers, *state, at)], ", ", name);
    }
    text += wrapped(fmt::format("  {:<4}", name), words);
  }
  // The members are news only if they have changed.
  const std::vector<Story::Detail>& lists = story.details(Story::Topic::kMembers);
  if (std::ranges::any_of(lists, [&](const auto& one) { return one.text != lists[0].text; })) {
    for (const auto& [members, names] : believers) {
      text += wrapped("  ", fmt::format("members according to {}: {}", names,
                                        members.empty() ? "not known" : members));
    }
  }
  if (text.empty()) return text;
  return fmt::format("\nThe nodes at {} ms:\n{}", ms_text(at.time_since_epoch().count()), text);
}

}  // namespace tally::sim
