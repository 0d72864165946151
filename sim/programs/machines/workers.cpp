#include "sim/programs/machines/workers.h"

#include <algorithm>
#include <utility>

namespace tally::sim {
namespace {

bool waits_for_peer(const Deeds& deeds) { return deeds.has_connected && deeds.receive_count == 0; }

// A shell may not have begun to wait yet, or may read from a pipe. Supervisors poll.
bool is_run_by_script(const Death& death) {
  constexpr std::string_view kScripts[] = {"sh",  "ash", "bash",    "dash",
                                           "ksh", "zsh", "busybox", "timeout"};
  return death.is_awaited || std::ranges::count(kScripts, death.parent_program) > 0;
}

// Python and Node give these names to the code of `-c`, `-e` and stdin.
bool is_in_inline_code(const Ending& end) {
  if (end.scene.stacks.empty() || end.scene.stacks[0].frames.empty()) return false;
  const std::string& place = own_frame(end.scene.stacks[0]).line;
  return place.starts_with("<string>") || place.starts_with("<stdin>") ||
         place.starts_with("[eval]") || place.starts_with("[stdin]");
}

// Faults stretch any command, so time says little. A command may also wait for its peer for
// minutes.
bool has_worked(const Deeds& deeds) {
  constexpr uint64_t kReceiveCountMin = 50;  // more than a login and a few queries take
  constexpr int64_t kAgeNsMin = 5'000'000'000;
  return deeds.has_served || deeds.has_synced || deeds.receive_count >= kReceiveCountMin ||
         (!waits_for_peer(deeds) && (deeds.has_slept || deeds.age_ns >= kAgeNsMin));
}

}  // namespace

void Workers::remember(const Deeds& deeds) {
  if (deeds.command == 0) return;
  if (deeds.has_served) servers_.insert(deeds.command);
  if (has_worked(deeds)) workers_.insert(deeds.command);
}

bool Workers::is_short_command(const Deeds& deeds) const {
  return deeds.command != 0 && !deeds.is_in_background && !has_worked(deeds) &&
         !workers_.contains(deeds.command);
}

// No script means its command to die of a signal. A programming error is meant only by a command
// that probes for an attribute, or for a peer's answer: Node's fetch() throws a TypeError if it is
// refused.
bool Workers::excuse(const Death& death, const Ending& crash) {
  const bool is_meant =
      crash.kind == Ending::Kind::kAbort || is_in_inline_code(crash) || death.deeds.has_connected;
  if (!is_meant || death.ends_program || death.own_signal != 0 || death.exit.value().signal != 0 ||
      !is_run_by_script(death) || !is_short_command(death.deeds))
    return false;
  last_excused_ = crash;
  Excused& excused = excused_.try_emplace(death.deeds.command, Excused{crash}).first->second;
  if (!waits_for_peer(death.deeds) && excused.own_count++ == 0) excused.first = crash;
  return true;
}

std::optional<Ending> Workers::reconsider(const std::vector<Deeds>& running) {
  // A script that has repeated a command so often, and still in vain, does not go on.
  constexpr uint64_t kAttemptCountMin = 5;
  for (const Deeds& deeds : running) remember(deeds);
  for (const auto& [command, excused] : std::exchange(excused_, {})) {
    if (workers_.contains(command) || excused.own_count >= kAttemptCountMin) return excused.first;
  }
  return std::nullopt;
}

}  // namespace tally::sim
