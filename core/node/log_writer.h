// LogWriter stores on disk what Raft must not forget: log entries, the term and the vote. It holds
// back messages that reveal a new term or vote until that is on disk.
#pragma once

#include <cstdint>
#include <deque>
#include <string>

#include "core/node/parts.h"

namespace tally {

class LogWriter {
 public:
  // REQUIRES: `node` outlives this object.
  explicit LogWriter(NodeParts& node) : node_(node) {}

  // The storage calls this when a write is durable or the disk has failed (see StorageClient).
  // After a failure, nobody knows what is on the disk, so the node stops for good.
  void on_storage_done(bool durable, const std::string& error);
  void on_storage_progress() { ++synced_part_count_; }
  uint64_t synced_part_count() const { return synced_part_count_; }
  // Returns true if the storage has failed. From then on, the node must not write, send or answer
  // anything.
  bool has_failed() const { return phase_ == Phase::kFailed; }
  // Returns true while a write is under way.
  bool is_writing() const { return phase_ == Phase::kWriting; }

  // Checks whether a write has become durable since the last call. If so, tells Raft, sends the
  // messages that had to wait for this write, and returns true. Call this before each Raft::step().
  bool report_synced();
  // Call this with the output of each Raft::step(). It does two things:
  // - Writes the new data to disk. If the disk is busy, the data joins the next write (group
  //   commit).
  // - Delays the messages that depend on this data until it is durable.
  void persist(Output& output);

  // Raft numbers its write requests (see Output::persist_number). Returns the number of the newest
  // request that is on disk. All earlier requests are on disk too.
  uint64_t durable_persist_number() const { return durable_persist_number_; }

 private:
  enum class Phase : uint8_t {
    kIdle,
    // The storage is writing `write_`.
    kWriting,
    // The write is durable, but Raft does not know it yet.
    kSynced,
    // The storage has failed. This phase never ends.
    kFailed,
  };
  // A node must not announce a new term or vote before it is on disk. Such a message waits here
  // until the write request with this `number` is durable.
  struct HeldMessage {
    uint64_t number;
    Envelope envelope;
  };

  NodeParts& node_;
  Phase phase_ = Phase::kIdle;
  // The content of the current write. This is not a local variable, so that its memory can be
  // reused for the next write.
  StorageWrite write_;
  // The content of the next write: everything that Raft has asked this node to make durable since
  // the last write began.
  Output::Persist next_write_;
  // How many disk writes Raft has requested so far, including those that have not started yet.
  uint64_t requested_persist_number_ = 0;
  // Raft numbers its write requests. Writing has started for all requests up to and including this
  // number, but may not have finished.
  uint64_t started_persist_number_ = 0;
  // Raft numbers its write requests. All requests up to and including this number are on disk.
  uint64_t durable_persist_number_ = 0;
  // How often the storage has reported progress, and how much of this Raft knows.
  uint64_t synced_part_count_ = 0;
  uint64_t reported_part_count_ = 0;
  std::deque<HeldMessage> held_messages_;
};

}  // namespace tally
