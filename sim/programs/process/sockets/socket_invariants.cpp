// What holds for sockets and queues between any two calls, whatever programs and faults do.
#include "core/check.h"
#include "sim/programs/process/sockets/socket.h"

namespace tally::sim::os {

void Queue::check_invariants() const {
  size_t arrived = 0;
  for (const Parcel& parcel : parcels) arrived += parcel.bytes.size();
  CHECK(arrived == byte_count, "a queue has {} bytes, but counts {}", arrived, byte_count);
  // Delayed parcels arrive in the order in which they were sent.
  size_t delayed = 0;
  int64_t last_ns = INT64_MIN;
  for (const auto& [at_ns, parcel] : late) {
    CHECK(last_ns <= at_ns, "a parcel overtakes another");
    last_ns = at_ns;
    if (parcel) delayed += parcel->bytes.size();
  }
  CHECK(delayed == late_bytes, "a queue awaits {} bytes, but counts {}", delayed, late_bytes);
  CHECK(reader_count >= 0 && writer_count >= 0);
}

void Sockets::check_invariants() const {
  size_t wire_count = 0;
  size_t knocking_count = 0;
  size_t queued_count = 0;
  size_t backlog_count = 0;
  for (const Socket* one : all_) {
    const uint16_t port = one->local.port;
    one->incoming_->check_invariants();
    // What arrives on a wire finds its socket.
    if (one->has_wire()) {
      const auto found = by_wire_.find(one->wire_);
      CHECK(found != by_wire_.end() && found->second == one, "port {} has lost its wire", port);
      ++wire_count;
    }
    // Only a socket for connections listens, and only a listener has a backlog.
    CHECK(!one->is_listening || one->has_connections(), "port {} listens for datagrams", port);
    CHECK(one->is_listening || one->backlog_.empty(), "port {} has a backlog, but no listener",
          port);
    knocking_count += one->knocks_at_.has_value();
    queued_count += one->is_queued_;
    backlog_count += one->backlog_.size();
  }
  // No list has a socket that is closed, or lacks one that belongs there.
  CHECK(wire_count == by_wire_.size() && knocking_count == knocking_.size());
  CHECK(queued_count == backlog_count);
}

}  // namespace tally::sim::os
