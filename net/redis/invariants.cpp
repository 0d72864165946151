// What is true of the Redis port between two turns. The simulator checks it.
#include "core/check.h"
#include "net/redis/redis_server.h"

namespace tally {

void RedisConnections::check_invariants() const {
  size_t count = 0;
  size_t slot_count = 0;
  size_t master_client_count = 0;
  size_t weight = 0;
  size_t held_bytes = 0;
  for (const auto& connection : connections_) {
    if (connection == nullptr) continue;
    // A closed connection stays only for what the node still has to tell it.
    CHECK(connection->is_open() || connection->waits_for_node() || connection->resume_pending ||
          connection->dirty);
    CHECK(connection->bundle.empty() || connection->tally_slots.empty());
    CHECK(connection->unfinished_slot_count <= connection->tally_slots.size());
    ++count;
    slot_count += connection->slot.entry != nullptr ? 1 : 0;
    master_client_count += connection->is_open() && connection->came_to_master ? 1 : 0;
    weight += connection->unfinished_slot_count +
              (connection->bundle.empty() ? 0 : connection->bundle.weight());
    held_bytes += connection->held_bytes;
  }
  CHECK(count + free_indexes_.size() == connections_.size());
  CHECK(slot_count == slots_.count() && slot_count <= parts_.config.connection_count_max);
  CHECK(weight == parts_.in_flight_count, "{} != {}", weight, parts_.in_flight_count);
  CHECK(master_client_count == master_client_count_ && orphan_count_ <= master_client_count);
  CHECK(held_bytes == held_bytes_);
}

void RedisServer::check_invariants() const {
  connections_.check_invariants();
  CHECK(responses_.empty());
  CHECK(parts_.pool.open_count() <= parts_.in_flight_count);
}

}  // namespace tally
