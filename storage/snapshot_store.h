// SnapshotStore: stores snapshots in files on an abstract Disk. storage/FORMAT.md describes
// their format.
//
// A new snapshot is written under a temporary name, synced and renamed. Then the directory is
// synced, and the whole file is read back. Older snapshots are removed only after all these steps.
// The log can therefore delete old entries: there is always at least one readable snapshot that
// covers them.
//
// If a snapshot cannot be written, the store gives it up, and the log is not affected. The
// exception is a failed sync: it may mean that the disk loses data, so Wal then stops the log, too.
//
// The store does not know what the pieces of a snapshot contain.
#pragma once

#include <cstdint>
#include <deque>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "core/env.h"
#include "core/node/storage.h"
#include "core/wire/record.h"

namespace tally {

inline constexpr uint64_t kSnapshotFormatVersion = 1;

std::string snapshot_name(LogIndex last);  // 1 gives "snapshot-0000000000000001"
// Returns the log index in the name of a snapshot file, such as 1 for "snapshot-0000000000000001".
// Returns nullopt for every other name.
std::optional<LogIndex> snapshot_index(std::string_view name);
// Returns true for the name of a snapshot, and for that of an unfinished one.
bool is_snapshot_file(std::string_view name);

// The content of a snapshot file, as parse_snapshot() returns it.
struct SnapshotContent {
  // The format version that the file's header states, or 0 if the file has no valid header. It may
  // be a version that this program does not know.
  uint64_t format = 0;
  Identity identity;
  SnapshotId id;
  std::vector<std::string> pieces;
  // offsets[i] is the position of pieces[i] in the file. After the last piece, the file has an end
  // marker. offsets.back() is the position of this marker.
  std::vector<uint64_t> offsets;
  // hashes[i] is the hash of pieces[i] and all pieces before it (see snapshot_hash()).
  std::vector<uint64_t> hashes;
};
// Parses the header, which is the first record of a snapshot file, into `content`. Returns an empty
// string on success, and otherwise an error message.
std::string parse_snapshot_header(const RecordView& record, SnapshotContent& content);
// Parses `bytes`, a whole snapshot file, into `content`. Returns an empty string on success, and
// otherwise a message that says what is wrong and where.
std::string parse_snapshot(std::string_view bytes, SnapshotContent& content);

class SnapshotStore {
 public:
  explicit SnapshotStore(Disk& disk) : disk_(disk) {}

  // Loads the newest undamaged snapshot into `result`. This call blocks. Returns a message that
  // lists the damaged snapshots that were skipped, or "" if there were none.
  //
  // If a snapshot has an unsupported format version, stops and sets result.outcome to kRefused.
  std::string recover(const Identity& expected, Recovered& result);
  // Returns true if the disk has failed a read of recover().
  bool has_read_error() const { return has_read_error_; }
  // Call this once, after recover() and before the functions below. `identity` names the node that
  // owns the directory. `client` is notified whenever a write or a read has finished.
  void start(const Identity& identity, StorageClient* client);

  // These functions implement the snapshot methods of the Storage interface. See
  // core/node/storage.h for their documentation.
  void begin(const EntryMark& last);
  void write_piece(std::string_view piece);
  void finish();
  const std::optional<SnapshotId>& newest() const { return newest_; }
  uint64_t newest_bytes() const { return newest_ ? offsets_.back() : 0; }
  void read_piece(const SnapshotId& id, uint64_t piece);
  // See Wal::snapshot_damage().
  const std::string& damage() const { return damage_; }

  // Wal and SnapshotStore share one Disk. Each disk call carries a number, called its token, that
  // shows who made the call. The SnapshotStore uses the tokens from kFirstToken upwards.
  static constexpr DiskToken kFirstToken = 1 << 8;
  void on_disk_done(DiskToken token, DiskStatus status);
  // Returns true if the disk call with the id `token` is a sync for a snapshot. This includes
  // snapshots that were cancelled while the sync was running.
  static bool is_sync(DiskToken token);

 private:
  // Writing a snapshot takes several kinds of disk calls. This enum lists them, roughly in the
  // order in which they happen.
  enum class Step : uint8_t {
    kCreate = 1,
    kTruncate,
    kWrite,
    kSync,
    kEnd,
    kEndSync,
    kRename,
    kRenameSync,
    kReadBack,
    kRemove,
    kRemoveSync,
    kFreeSpace,
  };
  // An unfinished disk read of one piece of a snapshot, started by read_piece().
  struct Read {
    DiskToken token;
    SnapshotId id;
    uint64_t piece;
    uint64_t hash;  // the hash that the piece's record must contain
    std::string bytes;
  };

  // Records that a disk call is about to begin. Returns the number that will identify this call
  // when the disk reports its completion.
  DiskToken token_for(Step step) {
    in_flight_ = true;
    return kFirstToken + (generation_ << 8) + static_cast<DiskToken>(step);
  }
  void on_step(Step step, DiskStatus status);
  void write_buffer(Step step);
  void read_back();
  bool verify_read_back();
  void remove_obsolete_files();
  void free_disk_space();
  void report_write_result(bool ok, std::string error);
  void on_read(DiskToken token, DiskStatus status);

  Disk& disk_;
  Identity identity_;
  StorageClient* client_ = nullptr;

  std::optional<SnapshotId> newest_;
  // A snapshot file consists of pieces, followed by an end marker. For the newest snapshot,
  // offsets_[i] is the file position of piece i, and offsets_.back() is that of the end marker.
  std::vector<uint64_t> offsets_;
  // hashes_[i] is the hash stored with piece i of the newest snapshot.
  std::vector<uint64_t> hashes_;
  // The names of old or damaged snapshot files. The store removes these files as soon as it has
  // written a new snapshot and read it back without errors.
  std::vector<std::string> obsolete_files_;
  bool has_read_error_ = false;

  // ---- The snapshot that is being written

  // The number of the current attempt to write a snapshot. Each disk call is tagged with this
  // number, so that the store can ignore late results that belong to an abandoned attempt.
  uint64_t generation_ = 0;
  // True once the temporary file for the new snapshot has been created.
  bool created_ = false;
  SnapshotId writing_id_;
  std::vector<uint64_t> writing_offsets_;
  std::vector<uint64_t> writing_hashes_;
  // True while the store is writing a snapshot and waits for one of its disk calls to complete.
  bool in_flight_ = false;
  // The data of the disk call in flight.
  std::unique_ptr<std::string> buffer_ = std::make_unique<std::string>();
  // The offset in the file at which buffer_ is written.
  uint64_t offset_ = 0;
  // How many bytes have been written since the last sync.
  uint64_t unsynced_bytes_ = 0;
  // How many records of the new snapshot file the store has read back so far, to verify the file.
  uint64_t read_back_count_ = 0;
  // After writing a snapshot file, the store reads it again to verify it. This is the hash of the
  // data read so far. In the end, it must equal the hash of the data that was written.
  uint64_t read_back_hash_ = 0;

  // The store numbers its attempts to write a snapshot. Suppose that it cancels attempt 5 while a
  // disk call is still using that attempt's buffer. The buffer must not be freed yet, so it is kept
  // in retired_buffers_[5] until the call completes.
  std::map<uint64_t, std::unique_ptr<std::string>> retired_buffers_;

  // The reads that are in progress. The disk writes the data of each read into Read::bytes, so the
  // elements must not move in memory when another read is added. A deque guarantees this, but a
  // vector does not.
  std::deque<Read> reads_;
  uint64_t read_count_ = 0;
  std::string damage_;
};

}  // namespace tally
