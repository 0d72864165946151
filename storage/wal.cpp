#include "storage/wal.h"

#include <fmt/format.h>

#include <algorithm>
#include <span>
#include <utility>

#include "core/check.h"
#include "storage/recovery.h"

namespace tally {

Wal::Wal(Disk& disk, const WalConfig& config)
    : disk_(disk), config_(config), segments_(disk, config.segment_bytes), snapshots_(disk) {
  CHECK(config.segment_bytes >= kSegmentBytesMin, "segment_bytes {} is below {}",
        config.segment_bytes, kSegmentBytesMin);
}

Recovered Wal::recover(const Identity& expected, StorageClient* client) {
  client_ = client;
  disk_.set_client(this);
  Recovered result;
  if (!disk_.lock()) {
    result.outcome = Recovered::Outcome::kRefused;
    result.message = "the data directory is locked by another process, or cannot be opened";
    return result;
  }
  LogTail tail;
  result = recover_log(disk_, expected, config_.segment_bytes, config_.known_batch, tail);
  if (result.outcome == Recovered::Outcome::kRefused) return result;
  const std::string damage = snapshots_.recover(expected, result);
  if (result.outcome == Recovered::Outcome::kRefused) return result;
  reconcile_with_snapshot(expected, damage, tail, result);
  writable_ = true;
  repairing_ = result.outcome == Recovered::Outcome::kDamaged;
  needs_new_log_ = tail.needs_new_log;

  identity_ = expected;
  hard_state_ = result.hard_state;
  last_batch_ = tail.last_batch;
  durable_batch_ = tail.last_batch;
  last_entry_ = needs_new_log_ ? result.base : tail.last;
  if (tail.needs_reset) pending_reset_ = result.base;
  segments_.start(tail);
  snapshots_.start(identity_, client);
  end_ = tail.end;
  capacity_ = tail.capacity;
  return result;
}

void Wal::write(const StorageWrite& write) {
  CHECK(writable_, "write to a log that was not recovered whole");
  CHECK(!busy_, "a second write in flight");
  busy_ = true;
  if (!failure_.empty()) {
    // The log has already failed, so this write must fail too. The caller expects the result in a
    // later callback, and not during this call. So start a harmless disk operation, and report the
    // failure when it completes.
    disk_.sync_directory(kReportFailure);
    return;
  }
  encode(write);
  part_index_ = 0;
  write_part();
}

// ---- Encoding ----

// Encodes `write` as bytes, and splits them into parts_. Each part will be written to disk by a
// separate call. Moves end_, the end of the log, past the last part.
void Wal::encode(const StorageWrite& write) {
  buffer_.clear();
  parts_.clear();
  size_t next = 0;
  do {
    next = encode_batch(write, next);
  } while (next < write.entries.size());
}

// Encodes as many entries as fit into one batch, starting at write.entries[first]. Returns the
// index at which the next batch must start.
size_t Wal::encode_batch(const StorageWrite& write, size_t first) {
  const bool with_hard_state = first == 0 && write.hard_state.has_value();
  const size_t entry_count = write.entries.size() - first;
  // Only a write without entries (such as a vote) or with a single no-op may use the log file's
  // reserved space. This keeps elections working when the disk is full.
  const bool may_use_reserve =
      entry_count == 0 || (entry_count == 1 && write.entries[first].type == EntryType::kNoop);
  const uint64_t reserved = may_use_reserve ? 0 : segment_reserve_bytes(config_.segment_bytes);
  const uint64_t bytes_max =
      std::min(config_.batch_bytes_max, config_.segment_bytes - kSegmentRecordBytes - reserved);
  const std::optional<EntryMark> reset = first == 0 ? take_reset(write) : std::nullopt;
  uint64_t body_bytes = with_hard_state ? kHardStateRecordBytes : 0;
  if (reset) body_bytes += kResetRecordBytes;
  const bool completes_repair = first == 0 && write.completes_repair;
  if (completes_repair) body_bytes += kRepairCompleteRecordBytes;
  size_t last = first;
  for (; last < write.entries.size(); ++last) {
    const uint64_t bytes = record_bytes(write.entries[last].data.size());
    // Always take the first entry, even if it exceeds bytes_max. Such an entry gets a batch of its
    // own.
    if (last > first && kBatchRecordBytes + body_bytes + bytes > bytes_max) break;
    body_bytes += bytes;
  }

  Part part;
  part.begin = buffer_.size();
  const LogPosition synced_up_to = end_;
  // Normally, we start a new log file if the batch does not fit into the current one. But a huge
  // batch would not fit into the new file either. So a file without any batches always accepts the
  // batch, and grows as needed.
  const bool fits = end_.offset + kBatchRecordBytes + body_bytes + reserved <= capacity_ ||
                    (capacity_ > 0 && end_.offset == kSegmentRecordBytes);
  if (!fits) encode_segment_header();
  part.at = {end_.segment, fits ? end_.offset : 0};

  BatchHeader header;
  header.position = end_;
  header.directory_id = identity_.directory_id;
  header.synced_up_to = synced_up_to;
  header.body_bytes = body_bytes;
  if (with_hard_state) hard_state_ = *write.hard_state;
  header.hard_state = hard_state_;
  header.number = ++last_batch_;
  append_batch_record(header, buffer_);
  if (with_hard_state) append_hard_state_record(hard_state_, buffer_);
  if (reset) {
    append_reset_record(*reset, buffer_);
    last_entry_ = *reset;
  }
  if (completes_repair) {
    append_repair_complete_record(buffer_);
    repairing_ = false;
  }
  for (size_t i = first; i < last; ++i) {
    const Entry& entry = write.entries[i];
    const LogIndex next = last_entry_.index + 1;
    CHECK(
        i == 0 && !reset ? entry.index >= LogIndex(1) && entry.index <= next : entry.index == next,
        "entry {} where {} is next", entry.index.value(), next.value());
    append_entry_record(entry, buffer_);
    last_entry_ = {entry.index, entry.term, entry.log_time};
  }
  part.bytes = buffer_.size() - part.begin;
  end_.offset += kBatchRecordBytes + body_bytes;
  parts_.push_back(part);
  return last;
}

// Returns the snapshot's last entry if this write replaces the whole log with a snapshot. Returns
// nullopt for an ordinary write.
std::optional<EntryMark> Wal::take_reset(const StorageWrite& write) {
  // Discard the log if the leader has just sent us a snapshot (write.reset), or if we found at
  // startup that the log does not match our own snapshot (pending_reset_).
  const std::optional<EntryMark> reset = write.reset ? write.reset : pending_reset_;
  pending_reset_.reset();
  return reset;
}

void Wal::encode_segment_header() {
  SegmentHeader header;
  header.number = segments_.add(end_, last_entry_.index);
  header.identity = identity_;
  header.previous_end = end_;
  header.hard_state = hard_state_;
  header.last = last_entry_;
  header.file_bytes = config_.segment_bytes;
  header.begins_repair = std::exchange(needs_new_log_, false);
  append_segment_record(header, buffer_);
  end_ = {header.number, kSegmentRecordBytes};
  capacity_ = config_.segment_bytes;
}

// ---- Writing the log: each batch is written and synced before the next one begins ----

void Wal::write_part() {
  const Part& part = parts_[part_index_];
  if (part.at.segment != segments_.current_number()) {
    if (!segments_.open_next(end_)) return;  // on_segment_done() will call write_part() again
    CHECK(part.at.segment == segments_.current_number(),
          "a write to segment {}, but segment {} is open", part.at.segment,
          segments_.current_number());
  }
  disk_.write(segments_.current_name(), part.at.offset,
              std::as_bytes(std::span(buffer_.data() + part.begin, part.bytes)), kLogWrite);
}

void Wal::on_log_done(Token token) {
  if (token == kLogWrite) {
    disk_.sync(segments_.current_name(), kLogSync);
    return;
  }
  segments_.prepare_spare(end_);
  ++part_index_;
  if (part_index_ < parts_.size()) {
    write_part();
  } else {
    finish(true);
  }
}

// ---- Compaction ----

void Wal::compact(LogIndex base) {
  segments_.release(base);
  maybe_remove_segment();
}

void Wal::maybe_remove_segment() {
  // Remove no file while a damaged log is being repaired. If the node restarts before the repair is
  // complete, recovery needs the old files to recognise that the log was damaged.
  if (repairing_ || !failure_.empty()) return;
  // Usually, nothing is removed while a write is in flight. The write may contain the first batch
  // of the next segment. If the oldest segment were removed before this batch is durable, a crash
  // could leave a log without any valid batch.
  //
  // There is one exception. If the write is waiting for the next segment, everything before the
  // write is durable, so the oldest segment can be removed. On a full disk, this may even be
  // necessary to make room for the next segment.
  //
  // The exception does not apply to the files of a damaged log. They must stay until the write that
  // completes the repair is durable, and this may be the write in flight.
  if (busy_ && (!waits_for_segment() || segments_.has_obsolete())) return;
  segments_.maybe_remove();
}

// ---- Completion ----

void Wal::on_disk_done(DiskToken disk_token, DiskStatus status) {
  if (disk_token >= SnapshotStore::kFirstToken) {
    if (status != DiskStatus::kOk && SnapshotStore::is_sync(disk_token)) {
      // The sync of a snapshot failed, so the disk may be losing data. The log is on the same disk,
      // so stop writing the log too.
      if (failure_.empty()) stop(fmt::format("sync of a snapshot failed: {}", to_string(status)));
      return;
    }
    snapshots_.on_disk_done(disk_token, status);
    return;
  }
  if (!failure_.empty()) {
    if (disk_token == kReportFailure) finish(false);
    return;
  }
  if (disk_token >= SegmentFiles::kFirstToken) {
    on_segment_done(disk_token, status);
    return;
  }
  const Token token = static_cast<Token>(disk_token);
  if (token == kLogWrite && status == DiskStatus::kNoSpace) {
    // The disk is full, so wait until retry_if_room() repeats the write. Waiting is safe, because
    // the node has not told anybody yet that the data is stored.
    write_waits_for_room_ = true;
    return;
  }
  if (status != DiskStatus::kOk) {
    // Give up on the log for good. Retrying a failed sync is unsafe, because the retry can succeed
    // even though the data is gone.
    stop(fmt::format("{} of {} failed: {}", token == kLogWrite ? "write" : "sync",
                     segments_.current_name(), to_string(status)));
    return;
  }
  on_log_done(token);
}

// Handles the completion of background work on the log's files, such as preallocating the next file
// or deleting an old one.
void Wal::on_segment_done(DiskToken token, DiskStatus status) {
  switch (segments_.on_disk_done(token, status, end_)) {
    case SegmentFiles::Result::kNothing: return;
    case SegmentFiles::Result::kReady:
      if (waits_for_segment()) write_part();
      return;
    case SegmentFiles::Result::kRemoved: return maybe_remove_segment();
    case SegmentFiles::Result::kFailed:
      // Creating or deleting a log file has failed. Stop writing the log altogether, because the
      // current log file is on the same failing disk.
      stop(fmt::format("{} failed: {}", segments_.describe(token), to_string(status)));
  }
}

// ---- A full disk ----

void Wal::retry_if_room() {
  if (!failure_.empty()) return;
  const uint64_t free_bytes = disk_.free_bytes();
  if (write_waits_for_room_ && free_bytes > 0) {
    // The last write failed because the disk was full, and now there is room. Write the same bytes
    // to the same position again. This is safe even if the failed write stored some of them,
    // because they were never synced.
    write_waits_for_room_ = false;
    write_part();
  }
  if (segments_.lacks_room() && free_bytes >= config_.segment_bytes) segments_.retry_if_room();
}

uint64_t Wal::room_needed_bytes() const {
  if (segments_.lacks_room()) return config_.segment_bytes;
  return write_waits_for_room_ ? parts_[part_index_].bytes : 0;
}

// Stops the log permanently, because after a failed disk call nobody knows which data was lost.
// Reports the failure at once, even if no write is in flight.
void Wal::stop(std::string failure) {
  failure_ = std::move(failure);
  finish(false);
}

void Wal::finish(bool durable) {
  busy_ = false;
  if (durable) durable_batch_ = last_batch_;
  if (durable) maybe_remove_segment();
  client_->on_storage_done(durable, failure_);
}

}  // namespace tally
