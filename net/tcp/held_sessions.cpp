#include "net/tcp/held_sessions.h"

#include <fmt/format.h>

namespace tally {
namespace {

// The minimum time between two checks for expired sessions of one IP address. A check takes about a
// millisecond, which is too slow to repeat for every request.
constexpr Duration kCountInterval = std::chrono::seconds(1);
constexpr size_t kSlack = 1024;

}  // namespace

std::string HeldSessions::ask(Origin origin, Time now) {
  Holder& holder = holders_[origin.value()];
  const auto is_full = [&] { return holder.sessions.size() + holder.asking_count >= count_max_; };
  // If this client's IP address has used up its allowed sessions, remove the expired ones before
  // refusing the request.
  if (is_full() && now >= holder.count_at) {
    forget_ended(holder);
    holder.count_at = now + kCountInterval;
  }
  if (is_full()) {
    ++refused_count_;
    return fmt::format(
        "the clients of this address hold {} sessions at this node, and --sessions-per-address-max "
        "allows no more. Try again when some have ended",
        holder.sessions.size());
  }
  ++holder.asking_count;
  return {};
}

void HeldSessions::answer(Origin origin, LogIndex session) {
  Holder& holder = holders_.at(origin.value());
  --holder.asking_count;
  if (session != LogIndex(0)) {
    holder.sessions.push_back(session);
    ++session_count_;
  }
  if (holder.sessions.empty() && holder.asking_count == 0) holders_.erase(origin.value());
  if (session_count_ > session_count_next_) forget_all_ended();
}

void HeldSessions::forget_ended(Holder& holder) {
  session_count_ -=
      std::erase_if(holder.sessions, [&](LogIndex session) { return !is_open_(session); });
}

// Removes all sessions that have expired, so that they do not fill the memory. This is expensive,
// so the function is called only when the number of sessions has doubled since the last call.
void HeldSessions::forget_all_ended() {
  for (auto& [origin, holder] : holders_) forget_ended(holder);
  std::erase_if(holders_, [](const auto& each) {
    return each.second.sessions.empty() && each.second.asking_count == 0;
  });
  session_count_next_ = 2 * session_count_ + kSlack;
}

}  // namespace tally
