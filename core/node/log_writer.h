// LogWriter stores on disk what Raft must not forget: log entries, the term and the vote. Messages
// that reveal a new term or vote to other nodes wait here until this term or vote is on disk.
//
// Only one write is under way at a time. Everything that Raft wants to persist in the meantime
// shares the next write (group commit).
//
// If a write or its sync fails, nobody knows what is on the disk. The node then stops for good.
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
  void on_storage_done(bool durable, const std::string& error);
  // Returns true if the storage has failed. From then on, the node must not write, send or answer
  // anything.
  bool has_failed() const { return phase_ == Phase::kFailed; }
  // Returns true while a write is under way.
  bool is_writing() const { return phase_ == Phase::kWriting; }

  // Checks whether a write has become durable since the last call. If so, tells Raft, sends the
  // messages that had to wait for this write, and returns true. Call this before each Raft::step().
  bool report_synced(Time now);
  // Takes over the data that Raft wants written to disk, and the messages that must wait until this
  // data is durable. Begins a write if there is something to write and no other write is under way.
  // Call this with the output of each Raft::step().
  void persist(Output& output, Time now);

  // Raft numbers its write requests (see Output::persist_number). Returns the number of the newest
  // request that is on disk. All earlier requests are on disk too.
  uint64_t durable_number() const { return durable_number_; }
  // When the log becomes idle, the node "seals" it: it adds an empty write as proof that the
  // previous write was completed. Returns when persist() must be called to do this, or kNever if no
  // seal is needed.
  //
  // The seal matters if the node restarts and finds its last entries corrupt. Without a seal, this
  // looks like a harmless write that a crash has interrupted. But a write begins only after the
  // previous one is complete. So with a seal, the node knows that the disk has damaged the entries.
  Time seal_due_at() const;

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
  // A message that depends on this node's term or vote, and so must wait until these are on disk.
  // Raft numbers its write requests, and `number` says which request must be on disk first.
  struct SendAfter {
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
  Output::Persist owed_;
  // Raft numbers its write requests 1, 2, 3 and so on (see Output::persist_number). This is the
  // highest number so far. That request may still be waiting to be written (it is then "owed").
  uint64_t owed_number_ = 0;
  // Raft's write requests up to and including this number have been passed to the storage. Their
  // data may not be on disk yet (see durable_number_).
  uint64_t written_number_ = 0;
  // Raft numbers its write requests. All requests up to and including this number are on disk.
  uint64_t durable_number_ = 0;
  std::deque<SendAfter> send_after_;
  // True if the newest write contained data. If the log then stays idle, the node adds an empty
  // write (see seal_due_at()). A write begins only after the previous one is complete. So after a
  // restart, the empty write proves that no crash has cut short the data before it.
  bool seal_owed_ = false;
  // The time at which the last write became durable. The log has been idle since then.
  Time idle_since_;
};

}  // namespace tally
