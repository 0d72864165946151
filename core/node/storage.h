// Storage is the interface with which a node (core/node/node.h) stores its state durably: the log,
// the hard state (term and vote) and snapshots. The folder storage/ implements it with files. Unit
// tests use an implementation that stays in memory.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "core/types.h"
#include "core/wire/entry.h"

namespace tally {

// Says to which node a data directory belongs. The node writes its identity into the directory when
// it starts for the first time, and compares it at every later start. The identity must never
// change while the directory exists.
struct Identity {
  // A hash of the cluster's name.
  uint64_t cluster_id = 0;
  uint64_t group_id = 0;
  NodeId node_id;
  // A random id for this data directory. Every file contains it, so that the node can detect files
  // copied from another directory.
  uint64_t directory_id = 0;

  friend bool operator==(const Identity&, const Identity&) = default;
};

// What Storage::recover() has found on disk.
struct Recovered {
  enum class Outcome : uint8_t {
    // Nothing was ever stored durably in this directory: the node starts for the first time.
    kEmpty,
    // The stored data is undamaged: everything that was ever reported as durable is still there.
    kIntact,
    // The disk has lost data, and `message` says what. The node can start with the remaining data,
    // but takes no part in elections or commits until the leader has repaired its log.
    kDamaged,
    // The storage must not be used. For example, it belongs to another node, has another format, is
    // in use by another process, or cannot be opened. `message` says what is wrong.
    kRefused,
  };
  Outcome outcome = Outcome::kEmpty;
  // The identity of the node to which the stored data belongs. All zero if nothing is stored
  // (kEmpty).
  Identity identity;
  // The term and the vote that were read from the disk. If the disk is damaged, the latest values
  // may be lost. In that case, the vote is set to kForgottenVote ("unknown"), and the term may be
  // out of date.
  HardState hard_state;
  // The last entry that compaction has removed from the log. `entries` begin right after it. Its
  // index is 0 if nothing was removed yet.
  EntryMark base;
  // The log entries that were read from the disk at start-up. Their indexes are consecutive, and
  // begin at base.index + 1.
  std::vector<Entry> entries;
  // The newest snapshot, if there is one. It covers every entry that was deleted from the start of
  // the log.
  std::optional<SnapshotId> snapshot;
  // The pieces of this snapshot, in their order.
  std::vector<std::string> pieces;
  // How many bytes were cut off at the end of the log, because a crash had interrupted the write.
  // This is harmless: such a write was never reported as durable.
  uint64_t torn_bytes = 0;
  // True if the outcome is kDamaged, and the disk has failed a read. Such an error may pass, so the
  // next start may find everything, unless a write has replaced the damaged log by then.
  bool may_be_whole = false;
  // A message for the person who runs the node. It says what was wrong with the stored data: an
  // unfinished write was cut off, something was damaged, or the data directory was refused. Empty
  // if nothing was wrong.
  std::string message;
};

// The content of one write. The storage carries out its parts in this order: it stores `hard_state`
// (the term and the vote), deletes the old log if `reset` is set, and then writes `entries`.
struct StorageWrite {
  std::optional<HardState> hard_state;
  // Consecutive log entries to write. If the first one has index N, all stored entries from N on
  // are replaced. Even after a crash during the write, the log never has new entries followed by
  // leftover old ones.
  std::vector<Entry> entries;
  // If set, the storage deletes the whole log, because a snapshot from the leader replaces it. The
  // value is the snapshot's last entry.
  // REQUIRES: the snapshot is already durable.
  std::optional<EntryMark> reset = {};
  // If true, this write records that the node's damaged log has been fully repaired. After a
  // restart, the storage then reports the log as undamaged (kIntact).
  bool completes_repair = false;
};

// Receives the results of a Storage's asynchronous operations. Node implements this interface.
class StorageClient {
 public:
  virtual ~StorageClient() = default;
  // Reports that a write is on disk (`durable` is true), or that the storage has failed (false). A
  // failure can happen at any time. Nobody knows what is on the disk then, so the storage accepts
  // no more writes, and the node must stop.
  virtual void on_storage_done(bool durable, const std::string& error) = 0;
  // Reports that a write needs several syncs, and that one more of its parts is on disk.
  virtual void on_storage_progress() {}
  // Called when write_piece() or finish_snapshot() has completed. If `ok` is false, the storage has
  // abandoned the new snapshot. The log and older snapshots are not affected.
  virtual void on_snapshot_written(bool ok, const std::string& error) = 0;
  // The storage has read the snapshot piece that the node has requested with Storage::read_piece().
  // `data` is the content of the piece. It is empty if the piece cannot be read or the snapshot no
  // longer exists.
  virtual void on_snapshot_read(const SnapshotId& id, uint64_t piece, std::string data) = 0;
};

// The storage of one node. Every call except recover() returns at once. When the work of a call is
// complete, the storage tells the StorageClient, but never during the call itself.
class Storage {
 public:
  virtual ~Storage() = default;

  // Loads everything from disk at start-up, and blocks until it is done. `expected` is this node's
  // identity: data that belongs to another node is refused (kRefused). If the storage is empty, the
  // first write will save this identity.
  // REQUIRES: called exactly once, before any other function.
  virtual Recovered recover(const Identity& expected, StorageClient* client) = 0;

  // Makes `write` durable, and then calls StorageClient::on_storage_done().
  // REQUIRES: no other write is under way, and recover() has not returned kRefused.
  virtual void write(const StorageWrite& write) = 0;

  // ---- Snapshots. The storage writes one snapshot at a time. It can write to the log meanwhile.

  // Begins a new snapshot, whose last log entry is `last`. This cancels any unfinished snapshot.
  // on_snapshot_written() is not called for a cancelled snapshot.
  // REQUIRES: `last` is not before the end of the newest snapshot on disk.
  virtual void begin_snapshot(const EntryMark& last) = 0;
  // A snapshot is written in this order: begin_snapshot(), then write_piece() for each piece, then
  // finish_snapshot().
  // REQUIRES: after each write_piece() or finish_snapshot(), the caller waits for
  // StorageClient::on_snapshot_written() before it calls either of them again for this snapshot.
  virtual void write_piece(std::string_view piece) = 0;
  // Makes the snapshot durable, and reads it back to check it. On success, it becomes the newest
  // snapshot, which snapshot() returns.
  virtual void finish_snapshot() = 0;
  // Returns the newest durable snapshot, if there is one.
  virtual const std::optional<SnapshotId>& snapshot() const = 0;
  // Reads a piece of a snapshot, and then calls StorageClient::on_snapshot_read(). Any number of
  // pieces may be read at the same time.
  virtual void read_piece(const SnapshotId& id, uint64_t piece) = 0;
  // Lets the storage delete the log entries up to and including `base`. It deletes a log file as
  // soon as none of the file's entries are needed.
  // REQUIRES: snapshot() covers the entry `base`.
  virtual void compact(LogIndex base) = 0;

  // ---- A full disk

  // Returns true if the disk has no room for more log entries. The node should then stop writing
  // entries, because such a write would not finish until space is freed. The term, the vote and a
  // new leader's no-op entry can still be written, because space is reserved for them.
  virtual bool is_full() const = 0;
  // Checks whether the disk has room again, and continues a write that has waited for room. The
  // node must call this from time to time while is_full() is true.
  virtual void retry_if_room() = 0;
  // If the disk is full or soon will be, returns how many more files compact(`to`) would free than
  // compact(`from`). Returns 0 while there is plenty of room.
  virtual size_t scarce_files_between(LogIndex /*from*/, LogIndex /*to*/) const { return 0; }
  // How many bytes of uncommitted entries the disk can spare. No snapshot can free their room, so
  // a majority whose disks they have filled could neither commit them nor store a vote.
  virtual uint64_t uncommitted_bytes_max() const { return UINT64_MAX; }
};

}  // namespace tally
