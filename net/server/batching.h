// Batching: makes batches larger, so that the increments of many clients share one disk sync on
// each node. (A batch is a group of log entries that are written together.) The class tells the
// leader when it should wait for more requests. There are two kinds of waits:
//
// - During a commit: While a batch is being committed, the leader does not read from clients, for
//   at most two milliseconds. The requests that arrive in the meantime form the next batch.
// - After a commit: The leader answers the clients, and they send their next requests, one after
//   the other. The leader reads these requests, but holds them back until it has as many requests
//   as it has just answered. Without this wait, the first request would form a batch of its own,
//   and all other requests would have to wait for its commit. The wait ends after the time that the
//   last batch took, and after two milliseconds at the latest.
//
// The leader waits after a commit only if it has answered few connections. With many connections,
// it would take too long until all clients have sent their next requests. The wait is then not
// necessary either, because half of the clients can send requests while the batch of the other half
// is being committed.
//
// Some clients do not send another request. If the wait after a commit was useless many times in a
// row, the leader uses it less often.
//
// This class only decides when to wait. The classes Server and HostedGroup do the waiting.
#pragma once

#include <cstddef>
#include <cstdint>

#include "core/types.h"
#include "net/system/thresholds.h"

namespace tally {

class Batching {
 public:
  explicit Batching(const Thresholds& thresholds = Thresholds()) : thresholds_(thresholds) {}

  // What happened in one iteration of the server's event loop, and the state of the node's log
  // afterwards.
  struct Turn {
    Time began;
    Time ended;
    bool polled_clients;  // the server has read from clients in this iteration
    // Clients that have just been answered will probably send new requests soon. This is an
    // estimate of how many such clients there are.
    size_t answered_count;
    bool leads;              // this node is the leader, and is not handing over leadership
    LogIndex last;           // the index of the last log entry
    LogIndex committed;      // the commit index
    uint64_t applied_count;  // the number of commands applied since the node started
  };
  // Must be called at the end of every iteration of the event loop.
  void on_turn(const Turn& turn);

  // Returns the time until which the server should not read from clients, so that their requests
  // pile up into a larger batch. Time::min() means no pause.
  Time clients_paused_until() const { return clients_paused_until_; }

  // Returns true while the server should hold back write requests. More requests will probably
  // arrive soon, and all of them can then be written to disk together.
  bool is_holding() const { return wanted_request_count_ > 0; }
  // Returns true if the server should stop collecting requests for a batch and pass them to Raft:
  // either it has enough of them, or the time is up. `held_count` is the number of requests
  // collected so far.
  bool should_release(Time now, uint64_t held_count) const {
    return held_count >= wanted_request_count_ || now >= hold_until_;
  }
  // The server sometimes holds requests back, to write them to disk together. Returns the time at
  // which it must stop waiting for more, or kNever if it is not waiting.
  Time hold_until() const { return hold_until_; }
  // The server holds requests back for a moment, so that they can share one disk write. Call this
  // when it releases them. `held_count` is how many there were.
  void release(uint64_t held_count);

 private:
  // Returns true if the leader should wait for more requests before the next disk write. The
  // decision is based on whether recent waits have paid off.
  bool should_wait();

  Thresholds thresholds_;
  Time clients_paused_until_ = Time::min();
  LogIndex last_;               // the index of the last log entry in the previous iteration
  uint64_t applied_count_ = 0;  // the number of applied commands in the previous iteration
  Time batch_began_ = kNever;   // when the current batch began; kNever: everything is committed
  uint64_t wanted_request_count_ = 0;  // the number of requests to wait for; 0: do not wait
  Time hold_until_ = kNever;
  uint64_t failed_wait_count_ =
      0;  // consecutive waits in which fewer than wanted_request_count_ requests arrived
  // The leader normally waits for more requests before it writes to disk. If that has not helped
  // lately, it skips the wait. This counts the consecutive skips.
  uint64_t skipped_wait_count_ = 0;
};

}  // namespace tally
