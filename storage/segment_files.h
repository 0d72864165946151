// SegmentFiles manages the files of the log, which are called segments. It prepares the next
// segment (the "spare") before the log needs it, and removes segments that are no longer needed.
//
// Wal (storage/wal.h) writes the content of the log to these files.
#pragma once

#include <algorithm>
#include <cstdint>
#include <deque>
#include <string>

#include "core/env.h"
#include "core/types.h"
#include "storage/log_format.h"
#include "storage/recovery.h"

namespace tally {

class SegmentFiles {
 public:
  // REQUIRES: `disk` outlives this object, and `segment_bytes` comes from segment_file_bytes().
  SegmentFiles(Disk& disk, uint64_t segment_bytes) : disk_(disk), segment_bytes_(segment_bytes) {}

  // Initialises this object with the existing log files, which were found on the disk at start-up.
  // Call this once, before all other functions. `next_bytes` is the size of the next segment. If it
  // is smaller than the others, the disk counts as full once that segment is open.
  void start(const LogTail& tail, uint64_t next_bytes);

  // ---- Adding segments

  // Returns the number of the segment to which the log is being written. 0: no segment is open.
  uint64_t current_number() const { return current_number_; }
  // Returns the name of the file to which the log is being written.
  const std::string& current_name() const { return current_name_; }
  // Returns the number of the log's oldest segment. Files with lower numbers are obsolete.
  uint64_t first_number() const { return first_segment_; }
  // Returns the number of the spare segment if that is ready for batches, and otherwise 0.
  uint64_t ready_number() const {
    return spare_state_ == SpareState::kReady ? last_segment_ + 1 : 0;
  }
  // Returns true if this process has begun the current segment.
  bool has_begun_current() const { return current_number_ != 0 && resume_offset_ == 0; }
  // Adds a segment to the log, and returns its number. `log_end` is the current end of the log, and
  // `prev_log_index` is the index of the log's last entry. Call open_next() before writing to the
  // new segment.
  uint64_t add(const LogPosition& log_end, LogIndex prev_log_index);
  // Opens the next segment file for writing. Returns false if the file is still being prepared in
  // the background. In that case, try again after on_disk_done() reports that the file is ready.
  bool open_next(const LogPosition& log_end);
  // Does a little of the work of creating the next log file (the spare) in advance. Call this right
  // after each sync of the log, when the extra disk work is least likely to delay a sync.
  void prepare_spare(const LogPosition& log_end);

  // ---- Removing segments

  // Records that the log entries up to `base` are no longer needed. maybe_remove() can then remove
  // the segments that contain only such entries.
  void release(LogIndex base) { released_index_ = std::max(released_index_, base); }
  // Call this when a batch is durable that replaces all entries from `index` on. The segments
  // before the current one are then not needed for anything later.
  void on_replaced(LogIndex index) { note_replacement(segments_, current_number_, index); }
  // Returns how many segments before the current one end after entry `from`, and not after `to`.
  size_t count_ending_in(LogIndex from, LogIndex to) const;
  // When a node finds its log damaged, it starts a new one. It keeps the old files until it has
  // fetched the lost entries from the leader. This function returns true while those files exist.
  bool has_obsolete() const { return !obsolete_.empty(); }
  // Starts deleting one log file that is no longer needed, if there is any. on_disk_done() returns
  // kRemoved once the deletion is durable.
  void maybe_remove(bool keeps_obsolete);

  // ---- A full disk

  // Returns true if the disk has no room for the next file of the log (the spare segment).
  bool lacks_room() const { return spare_state_ == SpareState::kNoRoom || is_retrying_; }
  // Returns how many bytes must be free to prepare the spare segment.
  uint64_t room_for_spare() const {
    return spare_bytes_ + (leaves_room() ? snapshot_room_bytes() : 0);
  }
  // A spare segment leaves this much room for the snapshot that will free older segments.
  uint64_t snapshot_room_bytes() const { return segment_bytes_ / 2; }
  // Tries again to prepare the next file of the log, if a full disk has made the last attempt fail.
  // lacks_room() stays true until the file is ready, because free bytes prove nothing if the disk
  // is out of inodes, or a quota is used up.
  void retry_if_room();

  // ---- Disk calls

  // Each disk call is tagged with a number (a token) that shows who made the call. This class uses
  // the tokens from this value upwards. Two other classes share the disk: Wal uses lower tokens,
  // and SnapshotStore uses much higher ones.
  static constexpr DiskToken kFirstToken = 16;
  enum class Result : uint8_t {
    kNothing,
    // The next file of the log has been prepared, and entries can now be written to it.
    kReady,
    // A segment was removed.
    kRemoved,
    // The disk call has failed.
    kFailed,
  };
  // This class creates and removes files in the background. Whenever one of its disk calls
  // completes, pass the result to this function, which starts the next step. `log_end` is where the
  // log ends now.
  Result on_disk_done(DiskToken token, DiskStatus status, const LogPosition& log_end);
  // Returns a text that says what the disk call `token` was meant to do, such as "removal of
  // wal-0000000000000001". If the call fails, the error message contains this text.
  std::string describe(DiskToken token) const;

 private:
  enum Token : DiskToken {
    kCreate = kFirstToken,
    kTruncate,
    kFill,
    kSync,
    kRename,
    kSyncDirectory,
    kFreeSpace,
    kRemove,
    kSyncRemoval,
  };
  // The progress of filling the next log file with zeros in advance:
  // - kNone: not started.
  // - kPreparing: a disk call is in progress.
  // - kPaused: partly filled, and waiting for the log to grow.
  // - kReady: finished.
  // - kNoRoom: stopped because the disk is full.
  enum class SpareState : uint8_t { kNone, kPreparing, kPaused, kReady, kNoRoom };
  // Says which log file is being removed: none, the oldest file of the current log, or a file left
  // over from a damaged log (the first in obsolete_).
  enum class Removing : uint8_t { kNothing, kOldest, kObsolete };

  bool should_fill_spare(const LogPosition& log_end) const;
  bool leaves_room() const {
    return spare_bytes_ == segment_bytes_ && first_segment_ < current_number_;
  }
  void create_spare();
  void fill_spare(const LogPosition& log_end);
  std::string removing_name() const {
    return segment_name(removing_ == Removing::kObsolete ? obsolete_.front() : first_segment_);
  }

  Disk& disk_;
  const uint64_t segment_bytes_;
  uint64_t spare_bytes_ = 0;  // the size that the spare will have

  uint64_t current_number_ = 0;
  std::string current_name_;
  // The offset in the current file at which writing resumed after a restart. 0 if this process
  // began the file itself.
  uint64_t resume_offset_ = 0;
  // The segment with the last batch that recovery has found. It stays until this process has begun
  // another, because a log without any batch counts as lost.
  uint64_t resumed_segment_ = 0;
  // The number of the log's newest segment file. The spare segment, which is prepared in advance
  // and not in use yet, has the number last_segment_ + 1.
  uint64_t last_segment_ = 0;

  SpareState spare_state_ = SpareState::kNone;
  bool is_retrying_ = false;  // from retry_if_room() until the spare is ready
  // The next log file is prepared in advance by filling it with zeros. This is how many bytes of
  // zeros have been written to it so far.
  uint64_t spare_filled_bytes_ = 0;
  LogPosition log_end_at_fill_;  // when the newest chunk of zeros was begun
  // The temporary name of the next log file while it is being filled with zeros.
  std::string spare_name_;
  // A block of zeros. It is written again and again to fill the next log file before that file is
  // needed.
  std::string zeros_;

  // All segments of the log, oldest first.
  std::deque<LogTail::SegmentInfo> segments_;
  // The lowest segment number for which a file exists.
  uint64_t first_segment_ = 1;
  // Entries up to this index are no longer needed, so their segments may be removed.
  LogIndex released_index_;
  // The numbers of the files left over from a damaged log. We delete these files once the leader
  // has sent us the lost entries again.
  std::deque<uint64_t> obsolete_;
  Removing removing_ = Removing::kNothing;
};

}  // namespace tally
