#include "net/tcp/client_slots.h"

#include <endian.h>
#include <netinet/in.h>
#include <sys/socket.h>

#include <algorithm>
#include <cstring>
#include <utility>

#include "core/check.h"

namespace tally {

Origin origin_of(int fd) {
  sockaddr_storage address{};
  socklen_t bytes = sizeof(address);
  if (getpeername(fd, reinterpret_cast<sockaddr*>(&address), &bytes) != 0) return {};
  if (address.ss_family == AF_INET) {
    return Origin(ntohl(reinterpret_cast<const sockaddr_in&>(address).sin_addr.s_addr));
  }
  if (address.ss_family != AF_INET6) return {};
  const in6_addr& v6 = reinterpret_cast<const sockaddr_in6&>(address).sin6_addr;
  // If the socket listens on IPv6, the system reports an IPv4 client with an IPv4-mapped IPv6
  // address. Its last 4 bytes are the IPv4 address.
  uint32_t v4 = 0;
  std::memcpy(&v4, v6.s6_addr + 12, sizeof(v4));
  if (IN6_IS_ADDR_V4MAPPED(&v6)) return Origin(ntohl(v4));
  // Identify an IPv6 client by the first half of its address. A computer can usually choose the
  // second half freely, so it could otherwise pose as many clients.
  uint64_t network = 0;
  std::memcpy(&network, v6.s6_addr, sizeof(network));
  return Origin(be64toh(network));
}

ClientSlots::Room ClientSlots::find_room(Origin origin) const {
  const auto own = by_origin_.find(origin.value());
  const size_t own_count = own == by_origin_.end() ? 0 : own->second.connections.size();
  if (per_origin_max_ > 0 && own_count >= per_origin_max_) return {};
  if (count_ < count_max_) return {.found = true, .displaced = {}};
  // The connection limit is reached. Find the IP address with the most connections, so that we can
  // close one of them.
  const auto most =
      std::max_element(by_origin_.begin(), by_origin_.end(), [](const auto& a, const auto& b) {
        return a.second.connections.size() < b.second.connections.size();
      });
  // Close another client's connection only if that makes the shares more even. Going from 6 and 4
  // connections to 5 and 5 does; going from 5 and 4 to 4 and 5 does not.
  if (most == by_origin_.end() || most->second.connections.size() < own_count + 2) return {};
  // Take that address's least recently used connection.
  return {.found = true, .displaced = most->second.connections.front()};
}

void ClientSlots::enter(uint64_t connection, Origin origin, Slot& slot) {
  CHECK(slot.entry == nullptr && count_ < count_max_);
  OriginEntry& entry = by_origin_[origin.value()];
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
  if (entry.connections.empty()) by_origin_.erase(entry.origin.value());
  --count_;
}

}  // namespace tally
