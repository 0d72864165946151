// ClientSlots shares a limited number of connections fairly among client IP addresses, so that an
// attacker cannot keep others out by opening many connections.
//
// When all slots are in use, a new client can take one from the address that has the most.
#pragma once

#include <cstddef>
#include <cstdint>
#include <list>
#include <map>
#include <optional>

#include "core/types.h"

namespace tally {

class ClientSlots {
  struct OriginEntry {
    Origin origin;
    std::list<uint64_t> connections;  // ordered by their last activity, oldest first
  };

 public:
  // A connection's entry in ClientSlots. The caller keeps one Slot for each client connection, and
  // passes it to enter(), touch() and leave().
  struct Slot {
    OriginEntry* entry = nullptr;  // null: the connection has no slot
    std::list<uint64_t>::iterator position;
  };
  // The result of find_room(). Says whether a new client may connect, and whether another
  // connection must be closed first to stay within the limits.
  struct Room {
    bool found = false;
    // The connection that the caller must close to make room for a new client. nullopt: there is a
    // free slot already.
    std::optional<uint64_t> displaced;
  };

  // At most `count_max` connections are allowed, and at most `per_origin_max` of them from the same
  // origin (client address). If `per_origin_max` is 0, there is no limit per origin.
  ClientSlots(size_t count_max, size_t per_origin_max)
      : count_max_(count_max), per_origin_max_(per_origin_max) {}

  Room find_room(Origin origin) const;
  // Registers a new connection from the IP address `origin`, so that it counts towards the limits.
  // Fills in `slot`, which the caller keeps to refer to the connection later.
  // REQUIRES: find_room() has found room. If another connection must be closed to make that room,
  // call leave() for it first.
  void enter(uint64_t connection, Origin origin, Slot& slot);
  // Records that the connection was active just now.
  void touch(const Slot& slot);
  // Frees the slot of a closed connection. Does nothing if the connection has no slot.
  void leave(Slot& slot);

  size_t count() const { return count_; }
  // The most connections that one address has.
  size_t largest_share() const;
  size_t free_count() const { return count_max_ - count_; }

 private:
  const size_t count_max_;
  const size_t per_origin_max_;
  size_t count_ = 0;
  // Maps each client IP address to its open connections. An address is removed when its last
  // connection closes.
  std::map<uint64_t, OriginEntry> origins_;
};

}  // namespace tally
