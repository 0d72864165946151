#include "net/tcp/held_sessions.h"

#include <fmt/format.h>

namespace tally {
namespace {

// The time between two checks for ended sessions of one IP address, for each of its sessions. A
// check takes a hundredth of this. A longer pause would refuse clients for sessions that they have
// closed.
constexpr Duration kCleanupPause = std::chrono::microseconds(10);
constexpr size_t kCleanupThresholdMin = 1024;

}  // namespace

std::string HeldSessions::try_reserve(Origin origin, Time now) {
  OriginEntry& entry = by_origin_[origin.value()];
  const auto is_full = [&] { return entry.sessions.size() + entry.reserved_count >= count_max_; };
  // If this client's IP address has used up its allowed sessions, remove the expired ones before
  // refusing the request.
  if (is_full() && now >= entry.next_cleanup_at) {
    remove_expired(entry);
    entry.next_cleanup_at = now + kCleanupPause * static_cast<int64_t>(entry.sessions.size());
  }
  if (is_full()) {
    ++refused_count_;
    return fmt::format(
        "the clients from this IP address already have {} sessions at this node, and "
        "--sessions-per-address-max allows no more. Try again when some have ended",
        entry.sessions.size());
  }
  ++entry.reserved_count;
  return {};
}

void HeldSessions::finish_reservation(Origin origin, LogIndex session) {
  OriginEntry& entry = by_origin_.at(origin.value());
  --entry.reserved_count;
  if (session != LogIndex(0)) {
    entry.sessions.push_back(session);
    ++session_count_;
  }
  if (entry.sessions.empty() && entry.reserved_count == 0) by_origin_.erase(origin.value());
  if (session_count_ > cleanup_threshold_) remove_all_expired();
}

uint64_t HeldSessions::largest_share() const {
  uint64_t most = 0;
  // allow(unordered-iteration): it only finds the maximum
  for (const auto& [origin, entry] : by_origin_) {
    if (entry.sessions.size() <= most) continue;
    most = std::max(most, static_cast<uint64_t>(std::ranges::count_if(entry.sessions, is_open_)));
  }
  return most;
}

void HeldSessions::remove_expired(OriginEntry& entry) {
  session_count_ -=
      std::erase_if(entry.sessions, [&](LogIndex session) { return !is_open_(session); });
}

// Removes all sessions that have expired, so that they do not fill the memory. This is expensive,
// so the function is called only when the number of sessions has doubled since the last call.
void HeldSessions::remove_all_expired() {
  // allow(unordered-iteration): each entry is changed by itself
  for (auto& [origin, entry] : by_origin_) remove_expired(entry);
  std::erase_if(by_origin_, [](const auto& each) {
    return each.second.sessions.empty() && each.second.reserved_count == 0;
  });
  cleanup_threshold_ = 2 * session_count_ + kCleanupThresholdMin;
}

}  // namespace tally
