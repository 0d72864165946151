// HeldSessions: limits the number of open sessions per client IP address.
//
// A cluster allows only so many sessions, and each stays open for minutes after its client
// disconnects. Without a limit per address, one attacker could take them all.
#pragma once

#include <cstdint>
#include <functional>
#include <string>
#include <unordered_map>
#include <utility>
#include <vector>

#include "core/types.h"
#include "net/tcp/client_slots.h"

namespace tally {

// Tracks how many sessions each client IP address has opened through this node. The node's internal
// sessions, such as those of its Redis server, are exempt.
class HeldSessions {
 public:
  // Returns true if a session is still open. The session is identified by the log entry that opened
  // it.
  using IsOpen = std::function<bool(LogIndex)>;

  HeldSessions(uint64_t count_max, IsOpen is_open)
      : count_max_(count_max), is_open_(std::move(is_open)) {}

  // Changes the limit. Sessions that are already open stay open, even if there are more than the
  // new limit allows.
  void set_limit(uint64_t count_max) { count_max_ = count_max; }

  // Checks whether a client at the address `origin` may open another session. Returns an error
  // message if it may not. Otherwise, returns an empty string, and the caller must later report the
  // result of the attempt with finish_reservation().
  std::string try_reserve(Origin origin, Time now);
  // Must be called when a request to open a session has ended. `session` is the id of the new
  // session, which is the index of the log entry that opened it. Pass 0 if no session was opened.
  void finish_reservation(Origin origin, LogIndex session);

  // How many requests for a new session were refused because the client's IP address already had
  // too many sessions.
  uint64_t refused_count() const { return refused_count_; }
  // The most open sessions that one address has.
  uint64_t largest_share() const;

 private:
  // The sessions of all clients with the same IP address.
  struct OriginEntry {
    // The ids of the sessions that were opened from this address. An id is the index of the log
    // entry that opened the session. Some of the sessions may have expired by now.
    std::vector<LogIndex> sessions;
    uint64_t reserved_count = 0;         // requests to open a session that are not answered yet
    Time next_cleanup_at = Time::min();  // when to check again which sessions have expired
  };

  void remove_expired(OriginEntry& entry);
  void remove_all_expired();

  uint64_t count_max_;
  const IsOpen is_open_;
  std::unordered_map<uint64_t, OriginEntry> by_origin_;  // the key is the client's IP address
  size_t session_count_ = 0;  // the number of sessions in all elements of by_origin_
  // The number of sessions that triggers the next cleanup of expired sessions. Cleanups are slow,
  // so they run only when the number has roughly doubled.
  size_t cleanup_threshold_ = 0;
  uint64_t refused_count_ = 0;
};

}  // namespace tally
