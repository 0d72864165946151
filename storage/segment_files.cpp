#include "storage/segment_files.h"

#include <fmt/format.h>

#include <algorithm>
#include <span>
#include <utility>

#include "core/check.h"
#include "storage/marker.h"

namespace tally {
namespace {

// Returns how many bytes to write at a time when a new segment file is filled with zeros. The log
// has grown by `grown_bytes` since the chunk before.
constexpr uint64_t fill_chunk_bytes(uint64_t segment_bytes, uint64_t grown_bytes) {
  // While the node appends to one log file, it prepares the next one by filling it with zeros. Both
  // files are on the same disk, so one large write of zeros would hold up the syncs of the log.
  // That is why the zeros are written in small chunks. But a busy disk takes only one chunk for
  // each batch, so beside large batches, the chunks must be large to keep up.
  constexpr uint64_t kBytesMin = uint64_t{128} << 10;
  constexpr uint64_t kBytesMax = uint64_t{4} << 20;
  return std::min(std::clamp(2 * grown_bytes, kBytesMin, kBytesMax), segment_bytes / 4);
}

}  // namespace

void SegmentFiles::start(const LogTail& tail, uint64_t next_bytes) {
  spare_bytes_ = next_bytes;
  current_number_ = tail.end.segment;
  current_name_ = segment_name(current_number_);
  resume_offset_ = tail.end.offset;
  resumed_segment_ = tail.end_batch_segment;
  last_segment_ = tail.last_segment;
  spare_state_ = tail.has_spare ? SpareState::kReady : SpareState::kNone;
  segments_.assign(tail.segments.begin(), tail.segments.end());
  first_segment_ = tail.needs_new_log ? tail.last_segment + 1 : tail.first_segment;
  obsolete_.assign(tail.obsolete.begin(), tail.obsolete.end());
}

// ---- Adding segments

uint64_t SegmentFiles::add(const LogPosition& log_end, LogIndex prev_log_index) {
  // Choose the number of the new log file. If files up to 7 exist (last_segment_), and the current
  // write is about to create file 8 (log_end.segment), we choose 9.
  const uint64_t number = std::max(last_segment_, log_end.segment) + 1;
  CHECK(segments_.empty() || segments_.back().number < number);
  segments_.push_back({number, prev_log_index});
  return number;
}

bool SegmentFiles::open_next(const LogPosition& log_end) {
  if (spare_state_ != SpareState::kReady) {
    prepare_spare(log_end);
    return false;
  }
  spare_state_ = spare_bytes_ < segment_bytes_ ? SpareState::kNoRoom : SpareState::kNone;
  spare_bytes_ = segment_bytes_;
  current_number_ = ++last_segment_;
  current_name_ = segment_name(current_number_);
  resume_offset_ = 0;
  return true;
}

// The node creates its next log file, the spare, ahead of time. The steps are: create a temporary
// file, fill it with zeros, sync it, rename it, and sync the directory. This function starts or
// resumes that work.
void SegmentFiles::prepare_spare(const LogPosition& log_end) {
  if (spare_state_ == SpareState::kNone) {
    create_spare();
  } else if (spare_state_ == SpareState::kPaused && should_fill_spare(log_end)) {
    spare_state_ = SpareState::kPreparing;
    fill_spare(log_end);
  }
}

// Returns true if it is time to write more zeros to the next log file. Each log file is filled with
// zeros before it is used, because a file that does not grow is faster to sync.
//
// Writing all the zeros at once could delay a sync of the log by almost a second, so they are
// written little by little as the log grows. The aim is to have the next file ready when the log
// has used about half of the room that it had in the current one.
bool SegmentFiles::should_fill_spare(const LogPosition& log_end) const {
  if (log_end.segment > last_segment_ || is_retrying_) return true;
  // After a restart, the current log file may be almost full, so the node will need the next file
  // soon. To have that file ready in time, we prepare it faster when little room is left.
  const uint64_t capacity = SegmentLayout(segment_bytes_).capacity();
  const uint64_t left = capacity - std::min(capacity - 1, resume_offset_);
  const uint64_t pace = 2 * segment_bytes_ / left;
  return spare_filled_bytes_ < pace * (log_end.offset - resume_offset_);
}

void SegmentFiles::retry_if_room() {
  if (spare_state_ != SpareState::kNoRoom) return;
  is_retrying_ = true;
  create_spare();
}

void SegmentFiles::create_spare() {
  CHECK(spare_state_ == SpareState::kNone || spare_state_ == SpareState::kNoRoom);
  spare_state_ = SpareState::kPreparing;
  spare_filled_bytes_ = 0;
  spare_name_ = segment_temporary_name(last_segment_ + 1);
  disk_.create(spare_name_, kCreate);
}

void SegmentFiles::fill_spare(const LogPosition& log_end) {
  CHECK(spare_state_ == SpareState::kPreparing && spare_filled_bytes_ < spare_bytes_);
  const LogPosition before = std::exchange(log_end_at_fill_, log_end);
  const uint64_t grown = before.segment == log_end.segment ? log_end.offset - before.offset : 0;
  const uint64_t bytes =
      std::min(fill_chunk_bytes(segment_bytes_, grown), spare_bytes_ - spare_filled_bytes_);
  if (zeros_.size() < bytes) zeros_.assign(bytes, '\0');
  disk_.write(spare_name_, spare_filled_bytes_, std::as_bytes(std::span(zeros_.data(), bytes)),
              kFill);
  spare_filled_bytes_ += bytes;
}

// ---- Removing segments

size_t SegmentFiles::count_ending_in(LogIndex from, LogIndex to) const {
  return static_cast<size_t>(
      std::ranges::count_if(segments_, [&](const LogTail::SegmentInfo& next) {
        return first_segment_ < next.number && next.number <= current_number_ &&
               from < next.prev_log_index && next.prev_log_index <= to;
      }));
}

// Removes one segment file that is no longer needed, if there is one.
void SegmentFiles::maybe_remove(bool keeps_obsolete) {
  if (removing_ != Removing::kNothing) return;
  if (!obsolete_.empty() && !keeps_obsolete) {
    CHECK(obsolete_.front() < first_segment_);
    removing_ = Removing::kObsolete;
  } else {
    while (segments_.size() >= 2 && segments_[1].prev_log_index <= released_index_ &&
           segments_[1].number <= first_segment_) {
      segments_.pop_front();
    }
    const bool can_remove_oldest = segments_.size() >= 2 &&
                                   segments_[1].prev_log_index <= released_index_ &&
                                   segments_[1].number <= current_number_;
    if (!can_remove_oldest || (first_segment_ == resumed_segment_ && !has_begun_current())) return;
    // Remove the oldest log file, because we no longer need any entry in it. (It may have no
    // entries at all, if a crash left it without a valid header.)
    CHECK(first_segment_ < current_number_, "the segment with the end of the log must stay");
    removing_ = Removing::kOldest;
  }
  disk_.remove(removing_name(), kRemove);
}

// ---- Disk calls

SegmentFiles::Result SegmentFiles::on_disk_done(DiskToken token, DiskStatus status,
                                                const LogPosition& log_end) {
  if (token == kFreeSpace) return Result::kNothing;
  const bool is_removal = token == kRemove || token == kSyncRemoval;
  CHECK(is_removal ? removing_ != Removing::kNothing : spare_state_ == SpareState::kPreparing);
  if (token == kCreate && status == DiskStatus::kExists) {
    // The file for the next part of the log already exists, because the node was stopped while
    // preparing it. It holds no log entries, so empty it and use it again.
    disk_.truncate(spare_name_, 0, kTruncate);
    return Result::kNothing;
  }
  // These steps only prepare a new log file that has no entries yet. So if the disk was full, they
  // can safely be retried.
  const bool can_repeat =
      token == kCreate || token == kTruncate || token == kFill || token == kRename;
  if (status == DiskStatus::kNoSpace && can_repeat) {
    spare_state_ = SpareState::kNoRoom;
    // On a full disk, a snapshot is more urgent than a spare log file, because only a snapshot lets
    // the node delete old log entries and make room. So empty the spare file, and leave its space
    // to the snapshot.
    if (spare_filled_bytes_ > 0) disk_.truncate(spare_name_, 0, kFreeSpace);
    return Result::kNothing;
  }
  // A failed sync is always fatal, even on a full disk. Retrying it is unsafe, because the unsynced
  // writes may already be lost.
  if (status != DiskStatus::kOk) return Result::kFailed;
  switch (token) {
    case kCreate:
    case kTruncate:
      if (leaves_room() && disk_.free_bytes() < room_for_spare()) {
        spare_state_ = SpareState::kNoRoom;
      } else {
        fill_spare(log_end);
      }
      break;
    case kFill:
      if (spare_filled_bytes_ == spare_bytes_) {
        disk_.sync(spare_name_, kSync);
      } else {
        spare_state_ = SpareState::kPaused;
        prepare_spare(log_end);
      }
      break;
    case kSync: disk_.rename(spare_name_, segment_name(last_segment_ + 1), kRename); break;
    case kRename: disk_.sync_directory(kSyncDirectory); break;
    case kSyncDirectory:
      spare_state_ = SpareState::kReady;
      is_retrying_ = false;
      return Result::kReady;
    case kRemove: disk_.sync_directory(kSyncRemoval); break;
    case kSyncRemoval:
      if (removing_ == Removing::kObsolete) {
        obsolete_.pop_front();
      } else {
        ++first_segment_;
      }
      removing_ = Removing::kNothing;
      return Result::kRemoved;
    default: CHECK(false, "disk call {} is none of a segment's", token);
  }
  return Result::kNothing;
}

std::string SegmentFiles::describe(DiskToken token) const {
  switch (token) {
    case kSync: return "sync of " + spare_name_;
    case kRemove: return "removal of " + removing_name();
    case kSyncDirectory:
    case kSyncRemoval: return "sync of the data directory";
    default: return "write of " + spare_name_;
  }
}

}  // namespace tally
