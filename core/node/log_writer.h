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

  // Called before each call of Raft::step(). If a write has become durable since the last call,
  // this function sends the messages that had to wait for it, tells Raft, and returns true.
  bool report_synced(Time now);
  // Called after each call of Raft::step() with its output. Remembers the data that must become
  // durable, and the messages that must wait until this data is durable. Begins a write if there is
  // something to write and no other write is under way.
  void persist(Output& output, Time now);

  // Raft numbers its write requests (see Output::persist_number). Returns the number up to which
  // all of them are on disk.
  uint64_t durable_number() const { return durable_number_; }
  // Returns the time at which persist() must be called to add an empty write to an idle log, or
  // kNever.
  //
  // The empty write proves that the write before it was completed. Without this proof, recovery
  // could mistake damage to the last write for a harmless interruption by a crash.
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
  // A message that must not be sent until the term or vote that it reveals is on disk. It waits
  // until durable_number() has reached `number`.
  struct SendAfter {
    uint64_t number;
    Envelope envelope;
  };

  NodeParts& node_;
  Phase phase_ = Phase::kIdle;
  // The content of the current write. This is not a local variable, so that its memory can be
  // reused for the next write.
  StorageWrite write_;
  // The content of the next write: everything that Raft has asked this node to make durable, and
  // that is not part of an earlier write.
  Output::Persist owed_;
  // The number of Raft's newest write request (see Output::persist_number). Its data may not have
  // been written yet.
  uint64_t owed_number_ = 0;
  // The number of Raft's newest write request that has been passed to the storage. Its data may not
  // be on disk yet (see durable_number_).
  uint64_t written_number_ = 0;
  // All of Raft's write requests up to this number are on disk.
  uint64_t durable_number_ = 0;
  std::deque<SendAfter> send_after_;
  // True if the newest write contained data, and no write has followed it yet. Only a later write
  // proves to recovery that a write was completed. So if the log stays idle, the node adds an empty
  // write (see seal_due_at()).
  bool seal_owed_ = false;
  // When the last write became durable. The log has been idle since then.
  Time idle_since_;
};

}  // namespace tally
