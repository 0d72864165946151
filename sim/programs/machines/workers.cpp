#include "sim/programs/machines/workers.h"

namespace tally::sim {
namespace {

// Faults stretch any command, so time says little. A command may also wait for its peer for
// minutes.
bool has_worked(const Deeds& deeds) {
  constexpr uint64_t kReceiveCountMin = 50;  // more than a login and a few queries take
  constexpr int64_t kAgeNsMin = 5'000'000'000;
  const bool waits_for_peer = deeds.has_connected && deeds.receive_count == 0;
  return deeds.has_served || deeds.has_synced || deeds.receive_count >= kReceiveCountMin ||
         (!waits_for_peer && (deeds.has_slept || deeds.age_ns >= kAgeNsMin));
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

}  // namespace tally::sim
