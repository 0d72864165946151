// What is true of a Port between two turns. The simulator checks it.
#include "core/check.h"
#include "net/tcp/port.h"

namespace tally {

void Port::check_invariants() const {
  size_t unsent_bytes = 0;
  size_t slot_count = 0;
  size_t pending_count = 0;
  // allow(unordered-iteration): it only counts
  for (const auto& [key, inbound] : inbound_) {
    CHECK(inbound.connection->is_open() && !inbound.dirty);
    CHECK(inbound.handshake_accepted != pending_handshakes_.contains(key));
    const bool is_served_client = inbound.handshake_accepted && inbound.peer == kNoNode;
    CHECK((inbound.slot.entry != nullptr) == is_served_client);
    CHECK(inbound.unsent_bytes <= config_.thresholds.client_queue_bytes_max);
    CHECK(!inbound.connection->is_kept_alive() || keep_alive_at_ != kNever);
    unsent_bytes += inbound.unsent_bytes;
    slot_count += is_served_client ? 1 : 0;
    pending_count += inbound.handshake_accepted ? 0 : 1;
  }
  CHECK(unsent_bytes == unsent_bytes_);
  CHECK(slot_count == slots_.count() && slot_count <= config_.connection_count_max);
  CHECK(pending_count == pending_handshakes_.size());
  CHECK(dirty_.empty() && closed_inbound_.empty());
  for (const auto& [tag, outbound] : outbound_) CHECK(!outbound.groups.empty());
}

}  // namespace tally
