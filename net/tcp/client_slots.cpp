#include "net/tcp/client_slots.h"

#include <algorithm>
#include <utility>

#include "core/check.h"

namespace tally {

ClientSlots::Room ClientSlots::find_room(Origin origin) const {
  const auto own = origins_.find(origin.value());
  const size_t own_count = own == origins_.end() ? 0 : own->second.connections.size();
  if (per_origin_max_ > 0 && own_count >= per_origin_max_) return {};
  if (count_ < count_max_) return {.found = true, .displaced = {}};
  // The connection limit is reached. Find the IP address with the most connections, so that we can
  // close one of them.
  const auto most =
      std::max_element(origins_.begin(), origins_.end(), [](const auto& a, const auto& b) {
        return a.second.connections.size() < b.second.connections.size();
      });
  // Close another client's connection only if that makes the shares more even. Going from 6 and 4
  // connections to 5 and 5 does; going from 5 and 4 to 4 and 5 does not.
  if (most == origins_.end() || most->second.connections.size() < own_count + 2) return {};
  // Take that address's least recently used connection.
  return {.found = true, .displaced = most->second.connections.front()};
}

size_t ClientSlots::largest_share() const {
  size_t most = 0;
  for (const auto& [origin, entry] : origins_) most = std::max(most, entry.connections.size());
  return most;
}

void ClientSlots::enter(uint64_t connection, Origin origin, Slot& slot) {
  CHECK(slot.entry == nullptr && count_ < count_max_);
  OriginEntry& entry = origins_[origin.value()];
  entry.origin = origin;
  slot = {&entry, entry.connections.insert(entry.connections.end(), connection)};
  ++count_;
}

void ClientSlots::touch(const Slot& slot) {
  if (slot.entry == nullptr) return;
  std::list<uint64_t>& connections = slot.entry->connections;
  connections.splice(connections.end(), connections, slot.position);
}

void ClientSlots::leave(Slot& slot) {
  if (slot.entry == nullptr) return;
  OriginEntry& entry = *std::exchange(slot.entry, nullptr);
  entry.connections.erase(slot.position);
  if (entry.connections.empty()) origins_.erase(entry.origin.value());
  --count_;
}

}  // namespace tally
