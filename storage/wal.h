// Wal: the write-ahead log. It implements Tally's Storage on top of an abstract Disk.
//
// The log is one ordered stream of batches. It is stored in segment files, which are filled with
// zeros before they are used. So appending only overwrites existing bytes, which makes syncs
// faster. Normally a write() costs one sync and no heap allocation: it writes a batch and
// its copy (storage/marker.h), and syncs both.
// storage/FORMAT.md describes the format and the rules of recovery.
//
// There are three things that Wal never does:
// - It never appends after a torn write (a write that a crash has interrupted) in the same segment.
//   It begins a new segment instead.
// - It never removes damaged data without reporting the damage.
// - It never continues after a failed disk call (fail-stop). After a failed sync, the data may be
//   lost, even if a later sync succeeds.
//
// A full disk is not a failure. A write that finds no disk space waits until retry_if_room() finds
// some. Each segment also has a reserve, which is used only for the hard state (term and vote) and
// for no-ops.
//
// Wal relies on Disk::lock() to sync all files before recovery reads them. The reason: a killed
// process may have left data in the page cache that was never synced. Recovery treats everything
// that it reads as durable. Without the sync, this node could acknowledge recovered entries and
// then lose them in a power failure.
#pragma once

#include <cstddef>
#include <cstdint>
#include <deque>
#include <string>
#include <string_view>
#include <vector>

#include "core/env.h"
#include "core/node/storage.h"
#include "storage/log_format.h"
#include "storage/marker.h"
#include "storage/recovery.h"
#include "storage/segment_files.h"
#include "storage/snapshot_store.h"

namespace tally {

// Returns how many bytes at the end of each log file are reserved for elections. A node must be
// able to save its term and vote even when the disk is full.
constexpr uint64_t segment_reserve_bytes(uint64_t segment_bytes) {
  constexpr uint64_t kBytesMax = uint64_t{64} << 10;  // enough for some hundred hard states
  return segment_bytes / 4 < kBytesMax ? segment_bytes / 4 : kBytesMax;
}

struct WalConfig {
  // The size of a segment file. It must be at least kSegmentBytesMin.
  uint64_t segment_bytes = uint64_t{64} << 20;
  // The largest size of a batch. A batch is the data that the node writes to its log and then syncs
  // in one go. If there is more data to write, it is divided into several batches.
  uint64_t batch_bytes_max = uint64_t{4} << 20;
  // Used at startup to detect a log that has lost its end. For example, 500 means that the log must
  // reach at least batch number 500, or else it is damaged. The number comes from another node or
  // from a separate file named NODE. 0 if unknown.
  uint64_t known_batch = 0;
  // If true, every batch is confirmed: instead of a copy in one slot, it gets a marker in both
  // slots, with a second sync.
  bool confirms_syncs = false;
};

class Wal final : public Storage, private DiskClient {
 public:
  // `disk` must outlive the Wal.
  // REQUIRES: config.segment_bytes >= kSegmentBytesMin.
  Wal(Disk& disk, const WalConfig& config);

  // Locks the data directory and loads the log, but changes nothing on disk. `expected` is the node
  // that should own the directory, or will own it if it is still empty.
  Recovered recover(const Identity& expected, StorageClient* client) override;

  // Writes `write` to the log, and tells the StorageClient when it is durable. Once a disk call has
  // failed, all later writes fail too, and change nothing.
  //
  // The first write is always confirmed (see WalConfig::confirms_syncs). Raft begins with a write,
  // and promises nothing before. So it never relies on a last batch that has no marker, or on
  // a segment that the bookmark does not name.
  //
  // A write that fits into one batch is atomic: after a crash, recovery finds all of it or nothing.
  // A batch is limited by batch_bytes_max, and by the size of a segment without its reserve (see
  // segment_reserve_bytes()). A larger write is split into several batches, and a crash may lose
  // the later ones. Even then, the surviving new entries are never followed by old entries that the
  // write was meant to replace.
  void write(const StorageWrite& write) override;

  void begin_snapshot(const EntryMark& last) override { snapshots_.begin(last); }
  void write_piece(std::string_view piece) override { snapshots_.write_piece(piece); }
  void finish_snapshot() override { snapshots_.finish(); }
  const std::optional<SnapshotId>& snapshot() const override { return snapshots_.newest(); }
  void read_piece(const SnapshotId& id, uint64_t piece) override {
    snapshots_.read_piece(id, piece);
  }
  // Removes the segment files that contain only entries up to `base`, oldest first. Each removal is
  // made durable before the next one begins, so that a crash cannot leave a gap in the log.
  void compact(LogIndex base) override;

  bool is_full() const override {
    return segments_.lacks_room() || waits_for_room_ || is_retrying_;
  }
  void retry_if_room() override;
  size_t scarce_files_between(LogIndex from, LogIndex to) const override {
    return is_short_of_room_ || is_full() ? segments_.count_ending_in(from, to) : 0;
  }
  uint64_t uncommitted_bytes_max() const override { return uncommitted_bytes_max_; }

  // Describes the damage that recover() has found, also if it needed no repair or is repaired by
  // now. Empty if there was none. An unfinished write is no damage.
  const std::string& damage() const { return damage_; }
  // The same for the last piece of a snapshot that read_piece() has found damaged.
  const std::string& snapshot_damage() const { return snapshots_.damage(); }
  // If the disk is full, returns how many bytes must be free before the log can be written again.
  // Otherwise, returns 0.
  uint64_t room_needed_bytes() const;
  // Returns the number of the newest durable batch, or 0 if nothing was ever written. The number
  // grows with every write. It is never reset, not even when the node restarts or replaces a
  // damaged log.
  uint64_t durable_batch() const { return durable_batch_; }
  // Makes the next write the first of a new recovery (see kBatchesPerRecovery).
  // REQUIRES: that write has entries.
  void count_recovery() { last_batch_ += kBatchesPerRecovery - last_batch_ % kBatchesPerRecovery; }
  // For reports and tests: returns where the log will end once all pending writes have completed.
  LogPosition end() const { return end_; }
  // For the simulator, which compares them with the disk. The layout is that of the file of end().
  bool is_writing() const { return busy_; }
  const SegmentLayout& layout() const { return layout_; }
  const SegmentFiles& segments() const { return segments_; }
  // Batches may be appended to the file of end() up to this offset. 0: the next begins a new file.
  uint64_t capacity() const { return capacity_; }

 private:
  // Identifies a disk call, so that Wal knows which call has completed. Only one of these calls is
  // in flight at a time.
  enum Token : DiskToken {
    kLogWrite = 1,
    kLogSync,
    kReportFailure,
    kBookmarkWrite,
    kBookmarkSync,
  };
  // One disk call of a write.
  struct Step {
    Token call;
    // Only kLogWrite uses the offset.
    LogPosition at;
    // For kLogWrite: the bytes, in buffer_ or slots_buffer_.
    const std::string* source = nullptr;
    size_t begin = 0;
    size_t bytes = 0;
    // For kBookmarkWrite: the number of the batch.
    uint64_t bookmark = 0;
    // True for the last step of a batch. It has the index of the batch's reset or first entry.
    bool ends_batch = false;
    std::optional<LogIndex> first_index = {};
  };

  void on_disk_done(DiskToken token, DiskStatus status) override;
  void on_step_done();
  void on_segment_done(DiskToken token, DiskStatus status);
  void encode(const StorageWrite& write);
  size_t encode_batch(const StorageWrite& write, size_t first);
  void encode_segment_header();
  void plan_write(uint64_t offset, const std::string& source, size_t begin);
  void plan_marker(Marker marker, uint64_t slot, std::string_view copy = {});
  void plan(Token call, uint64_t bookmark = 0);
  std::optional<EntryMark> take_reset(const StorageWrite& write);
  void begin_step();
  void maybe_remove_segment();
  void measure_room();
  // When a log file (segment) is full, a write must continue in the next one. That file may not be
  // ready yet. This function returns true while the write is waiting for it.
  bool waits_for_segment() const {
    return busy_ && steps_[step_index_].at.segment != segments_.current_number();
  }
  void stop(std::string failure);
  void finish(bool durable);

  Disk& disk_;
  const WalConfig config_;
  // The size of a new log file.
  const uint64_t file_bytes_;
  uint64_t next_file_bytes_ = 0;  // less than file_bytes_ if a restart finds no room for that
  // The object to notify when a write has completed. Set by recover().
  StorageClient* client_ = nullptr;
  // Whether write() may be called. Set by recover() if the log is intact or can be repaired.
  bool writable_ = false;
  // True while a damaged log is being repaired. Reset when we start writing the "repair complete"
  // record.
  bool repairing_ = false;
  // True if the next write must start a new log, because the old log is damaged.
  bool needs_new_log_ = false;
  // True once a write is durable. Its marker proves all that recovery has found.
  bool has_written_ = false;
  // True while a write is in flight.
  bool busy_ = false;
  // The error message of the failure that has stopped the log. Since then, the log refuses all
  // writes. Empty if there was no failure.
  std::string failure_;
  std::string damage_;

  // These variables describe the log as it will be once the write in flight has completed. So they
  // may include data that is not durable yet.
  Identity identity_;
  HardState hard_state_;
  // A vote that recovery has found only in markers. The first write puts it into the log.
  std::optional<HardState> unlogged_vote_;
  // The batches that recovery has found only in their copies. The first write begins with them.
  std::vector<LogTail::RestoredBatch> restored_;
  uint64_t last_batch_ = 0;  // the number of the newest batch
  EntryMark last_entry_;     // the newest entry
  // Set only if the log did not contain the snapshot's last entry at startup. For example, the
  // snapshot ends at entry 100 while the log ends at entry 80. We then store entry 100 here. It
  // tells the next write to discard the log and continue at 101.
  std::optional<EntryMark> pending_reset_;
  // The position of the next batch.
  LogPosition end_;
  // How many bytes the current log file can hold in total. If 0, the next write must start a new
  // file.
  uint64_t capacity_ = 0;
  // The layout of the file that contains end_.
  SegmentLayout layout_;
  // The number of the newest batch that is durable.
  uint64_t durable_batch_ = 0;
  // The batch in the name of the bookmark, or 0 if there is no such file.
  uint64_t bookmark_ = 0;
  SegmentFiles segments_;
  SnapshotStore snapshots_;

  // The bytes of the write in flight: its batches, and what goes into the slots. Both are reused
  // for every write.
  std::string buffer_;
  std::string slots_buffer_;
  // The disk calls of that write, and the index of the one in progress.
  std::vector<Step> steps_;
  size_t step_index_ = 0;
  // True if that call has found the disk full. retry_if_room() repeats it as soon as the disk has
  // room.
  bool waits_for_room_ = false;
  // True while that call is repeated. The disk counts as full until it has succeeded.
  bool is_retrying_ = false;
  // These two were measured when the current segment was opened.
  bool is_short_of_room_ = false;
  uint64_t uncommitted_bytes_max_ = UINT64_MAX;
};

}  // namespace tally
