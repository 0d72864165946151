#include "sim/replay/lost_expectation.h"

#include <cstdint>
#include <string>
#include <string_view>

#include "core/integers.h"
#include "core/raft/members.h"

namespace tally::sim {
namespace {

// Returns the text between the first `before` and the last `after`, if `text` has both.
std::optional<std::string> between(std::string_view text, std::string_view before,
                                   std::string_view after) {
  const size_t begin = text.find(before);
  if (begin == std::string_view::npos) return {};
  text.remove_prefix(begin + before.size());
  const size_t end = text.rfind(after);
  if (end == std::string_view::npos) return {};
  return std::string(text.substr(0, end));
}

// Returns the number that follows the last `before` in `text`.
std::optional<int64_t> number_after(std::string_view text, std::string_view before) {
  const size_t begin = text.rfind(before);
  if (begin == std::string_view::npos) return {};
  return leading_integer<int64_t>(text.substr(begin + before.size()));
}

}  // namespace

std::optional<Expect> lost_expectation(const Capsule& capsule) {
  const std::string_view message = capsule.message();
  Expect expect;
  const auto is_not = number_after(message, ", not ");
  // Counters come first, because their names can contain any words.
  if (const auto counter = between(message, "counter ", " is "); counter && is_not) {
    CounterValue& value = *expect.add_value();
    value.set_counter(*counter);
    value.set_equals(*is_not);
  } else if (const auto note = between(message, "note ", " was ")) {
    const bool was_missing = message.ends_with("never seen") || message.ends_with("reported it");
    *(was_missing ? expect.add_seen() : expect.add_never_seen()) = *note;
  } else if (const auto ms = number_after(message, " within ")) {
    expect.set_leader_within_ms(*ms);
  } else if (message.find("end of the safety phase") != std::string_view::npos) {
    // The list is lost. The failure is the same as long as the same node leads, or none.
    const int64_t leader = number_after(message.substr(0, message.find(' ')), "n").value_or(0);
    const int64_t nodes = capsule.scenario().params().nodes();
    for (int64_t node = 1; node <= nodes && node <= int64_t{kVotersMax}; ++node) {
      if (node != leader) expect.add_leader_among(node);
    }
  } else if (const auto least = is_not ? is_not : number_after(message, " at least ")) {
    expect.set_committed_min(*least);
  } else if (const auto silent = between(message, "oracle ", " did not fire")) {
    expect.set_violation(*silent);
  } else if (const auto oracle = between(message, "oracle ", " reported no violation")) {
    expect.set_violation(*oracle);
  }
  if (expect.ByteSizeLong() == 0) return {};
  return expect;
}

}  // namespace tally::sim
