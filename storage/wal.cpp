#include "storage/wal.h"

#include <fmt/format.h>

#include <algorithm>
#include <span>
#include <utility>

#include "core/check.h"
#include "storage/recovery.h"

namespace tally {
namespace {

// What is true after any recovery that is not refused, whatever the files contain.
void check_recovered(const Recovered& result, const LogTail& tail) {
  const LogIndex covered = result.snapshot ? result.snapshot->last.index : LogIndex(0);
  const LogIndex last = result.base.index + result.entries.size();
  CHECK(result.base.index <= covered && covered <= last);
  CHECK(result.entries.empty() || (result.entries.front().index == result.base.index + 1 &&
                                   result.entries.back().index == last));
  CHECK(result.pieces.size() == (result.snapshot ? result.snapshot->piece_count : 0));
  CHECK(tail.end_batch <= tail.last_batch);
  CHECK(tail.end.segment <= tail.last_segment);
  if (!tail.needs_new_log) return;
  CHECK(result.outcome == Recovered::Outcome::kDamaged && result.entries.empty());
  CHECK(tail.capacity == 0 && tail.segments.empty() && !result.message.empty());
}

// A node with a damaged log needs help from other nodes to repair it. This function returns a
// message that explains this to the operator.
std::string_view repair_advice(const HardState& hard_state) {
  return hard_state.voted_for == kForgottenVote
             ? "the term and the vote are also lost, so the node will be repaired as soon as all "
               "other voters answer with undamaged logs. Leave its files as they are"
             : "the node will be repaired as soon as a quorum of the other nodes answers. Leave "
               "its files as they are";
}

}  // namespace

Wal::Wal(Disk& disk, const WalConfig& config)
    : disk_(disk),
      config_(config),
      file_bytes_(segment_file_bytes(config.segment_bytes)),
      layout_(file_bytes_),
      segments_(disk, file_bytes_),
      snapshots_(disk) {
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
  bookmark_ = find_bookmark(disk_);
  const uint64_t known_batch = std::max(config_.known_batch, bookmark_);
  result = recover_log(disk_, expected, file_bytes_, known_batch, tail);
  if (result.outcome == Recovered::Outcome::kRefused) return result;
  const std::string damage = snapshots_.recover(expected, result);
  if (result.outcome == Recovered::Outcome::kRefused) return result;
  skip_covered_damage(disk_, expected, file_bytes_, known_batch, tail, result);
  if (!disk_.lookup_error().empty()) {
    result.outcome = Recovered::Outcome::kRefused;
    result.message = disk_.lookup_error();
  }
  if (result.outcome == Recovered::Outcome::kRefused) return result;
  const HardState logged = result.hard_state;
  const bool has_marked_vote = is_later_vote(tail.marked_vote, logged);
  if (has_marked_vote) result.hard_state = unlogged_vote_.emplace(tail.marked_vote);
  reconcile_with_snapshot(expected, damage, tail, result);
  check_recovered(result, tail);
  writable_ = true;
  repairing_ = result.outcome == Recovered::Outcome::kDamaged;
  if (repairing_ || tail.has_harmless_damage || !damage.empty()) damage_ = result.message;
  if (repairing_) result.message += fmt::format("; {}", repair_advice(result.hard_state));
  result.may_be_whole = tail.needs_new_log && (tail.has_read_error || snapshots_.has_read_error());
  if (result.may_be_whole) {
    result.message +=
        ". The disk has failed a read. The node keeps its log until the others have a leader "
        "without it, so restart the node if the disk works again";
  }
  needs_new_log_ = tail.needs_new_log;

  identity_ = expected;
  if (needs_new_log_) unlogged_vote_.reset();
  hard_state_ = unlogged_vote_ ? logged : result.hard_state;
  // Damage can hide the numbers of a segment's batches. If a new log used them again, an older copy
  // of the directory would seem to be up to date.
  last_batch_ = tail.last_batch + (needs_new_log_ ? file_bytes_ / kBatchRecordBytes : 0);
  // The number of a torn batch is not used again, but the log does not reach it.
  durable_batch_ = needs_new_log_ ? tail.last_batch : tail.end_batch;
  last_entry_ = needs_new_log_ ? result.base : tail.last;
  if (tail.needs_reset) pending_reset_ = result.base;
  // A torn write ends its segment, and with it the reserve. Without a new one, a node with a full
  // disk could neither vote nor learn what is committed, and so could never make room.
  const bool needs_reserve = tail.capacity == 0 && tail.end.segment != 0 && !tail.has_spare &&
                             disk_.free_bytes() < file_bytes_ + segments_.snapshot_room_bytes();
  const uint64_t reserve = std::max(kSegmentBytesMin, segment_reserve_bytes(config_.segment_bytes));
  next_file_bytes_ = needs_reserve ? segment_file_bytes(reserve) : file_bytes_;
  segments_.start(tail, next_file_bytes_);
  snapshots_.start(identity_, client);
  end_ = tail.end;
  capacity_ = tail.capacity;
  layout_ = tail.layout;
  restored_ = std::move(tail.restored);
  measure_room();
  return result;
}

void Wal::write(const StorageWrite& write) {
  CHECK(writable_, "write to a log that was not recovered whole");
  CHECK(!busy_, "a second write in flight");
  CHECK(!write.completes_repair || repairing_ || !failure_.empty(), "no repair is under way");
  busy_ = true;
  if (!failure_.empty()) {
    // The log has already failed, so this write must fail too. The caller expects the result in a
    // later callback, and not during this call. So start a harmless disk operation, and report the
    // failure when it completes.
    disk_.sync_directory(kReportFailure);
    return;
  }
  const std::optional<HardState> vote = std::exchange(unlogged_vote_, {});
  if (vote && !write.hard_state) {
    StorageWrite with_vote = write;
    with_vote.hard_state = vote;
    encode(with_vote);
  } else {
    encode(write);
  }
  step_index_ = 0;
  begin_step();
}

// ---- Encoding ----

// Encodes `write` as bytes, and lists its disk calls in steps_. Moves end_, the end of the log,
// past its last batch.
void Wal::encode(const StorageWrite& write) {
  buffer_.clear();
  slots_buffer_.clear();
  steps_.clear();
  for (const LogTail::RestoredBatch& batch : std::exchange(restored_, {})) {
    buffer_ += batch.bytes;
    plan_write(batch.at.offset, buffer_, buffer_.size() - batch.bytes.size());
  }
  if (!steps_.empty()) plan(kLogSync);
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
      std::min(config_.batch_bytes_max,
               SegmentLayout(file_bytes_).capacity() - kSegmentRecordBytes - reserved);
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

  const size_t begin = buffer_.size();
  const LogPosition synced_up_to = end_;
  // A batch that does not fit into the current file begins a new one, which grows if it has to.
  const bool fits = end_.offset + kBatchRecordBytes + body_bytes + reserved <= capacity_;
  if (!fits) encode_segment_header();

  BatchHeader header;
  header.position = end_;
  header.directory_id = identity_.directory_id;
  // The segment that begins a repair may get lost, so each further one says that it goes on. It
  // leaves out a position that its header has anyway, which all readers of this format accept.
  const bool continues_repair = !fits && repairing_ && !completes_repair;
  header.synced_up_to = continues_repair ? LogPosition{} : synced_up_to;
  header.body_bytes = body_bytes;
  const bool is_lone_vote = with_hard_state && body_bytes == kHardStateRecordBytes && !repairing_ &&
                            is_later_vote(*write.hard_state, hard_state_);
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
  const std::string_view bytes = std::string_view(buffer_).substr(begin);
  const uint64_t offset = fits ? end_.offset : 0;
  end_.offset += kBatchRecordBytes + body_bytes;
  CHECK(offset + bytes.size() == end_.offset && (end_.offset <= layout_.capacity() || !fits));
  plan_write(offset, buffer_, begin);

  // After a start, the bookmark may be missing, or a crash may have left it behind.
  const bool moves_bookmark = !fits || (first == 0 && !has_written_);
  // A batch is confirmed where a copy is not enough:
  // - A term or vote must be in both slots. Alone, it has a quicker way.
  // - In a new segment, and after a start, the slots may lack markers.
  const bool is_confirmed = config_.confirms_syncs || bytes.size() > layout_.copy_bytes_max() ||
                            (with_hard_state && !is_lone_vote) || moves_bookmark;
  Marker marker{.position = {},
                .directory_id = identity_.directory_id,
                .end_offset = end_.offset,
                .hard_state = hard_state_,
                .batch = last_batch_};
  if (is_confirmed) {
    plan(kLogSync);
    plan_marker(marker, 0);
    plan_marker(marker, 1);
  } else {
    // This marker claims no sync that is yet to come, so it can share the sync of the batch.
    marker.end_offset = offset;
    marker.batch = last_batch_ - 1;
    const uint64_t slot = last_batch_ % 2;
    plan_marker(marker, slot, bytes);
    if (is_lone_vote) plan_marker(marker, 1 - slot);
  }
  plan(kLogSync);
  if (moves_bookmark) {
    // The batch is durable before the bookmark names it, or a crash would look like damage.
    plan(kBookmarkWrite, last_batch_);
    plan(kBookmarkSync);
  }
  steps_.back().ends_batch = true;
  if (entry_count > 0) steps_.back().first_index = write.entries[first].index;
  if (reset) steps_.back().first_index = reset->index;
  return last;
}

// Adds a step that writes the bytes of `source` from `begin` on to `offset` in the segment of end_.
void Wal::plan_write(uint64_t offset, const std::string& source, size_t begin) {
  steps_.push_back({.call = kLogWrite,
                    .at = {end_.segment, offset},
                    .source = &source,
                    .begin = begin,
                    .bytes = source.size() - begin});
}

// Each slot gets a write of its own, so that the copy in a slot goes only with its marker's sector.
void Wal::plan_marker(Marker marker, uint64_t slot, std::string_view copy) {
  marker.position = {end_.segment, layout_.marker_offset(end_.offset, slot)};
  CHECK(marker.position.offset >= end_.offset, "a marker would overwrite its batch");
  const size_t begin = slots_buffer_.size();
  append_marker_record(marker, slots_buffer_);
  if (!copy.empty()) append_copy_record(copy, slots_buffer_);
  plan_write(marker.position.offset, slots_buffer_, begin);
}

void Wal::plan(Token call, uint64_t bookmark) {
  steps_.push_back({.call = call, .at = end_, .bookmark = bookmark});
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
  header.file_bytes = std::exchange(next_file_bytes_, file_bytes_);
  header.begins_repair = std::exchange(needs_new_log_, false);
  append_segment_record(header, buffer_);
  end_ = {header.number, kSegmentRecordBytes};
  layout_ = SegmentLayout(header.file_bytes);
  capacity_ = layout_.capacity();
}

// ---- Writing the log: each disk call ends before the next one begins ----

void Wal::begin_step() {
  CHECK(busy_ && failure_.empty() && !waits_for_room_);
  const Step& step = steps_[step_index_];
  if (waits_for_segment()) {
    if (!segments_.open_next(end_)) return;  // on_segment_done() will call begin_step() again
    CHECK(!waits_for_segment(), "a write to segment {}, but segment {} is open", step.at.segment,
          segments_.current_number());
    measure_room();
  }
  switch (step.call) {
    case kLogWrite:
      return disk_.write(segments_.current_name(), step.at.offset,
                         std::as_bytes(std::span(*step.source).subspan(step.begin, step.bytes)),
                         kLogWrite);
    case kLogSync: return disk_.sync(segments_.current_name(), kLogSync);
    case kBookmarkWrite:
      CHECK(step.bookmark > bookmark_);
      if (bookmark_ == 0) return disk_.create(bookmark_name(step.bookmark), kBookmarkWrite);
      return disk_.rename(bookmark_name(bookmark_), bookmark_name(step.bookmark), kBookmarkWrite);
    case kBookmarkSync: return disk_.sync_directory(kBookmarkSync);
    case kReportFailure: CHECK(false, "no step of a write");
  }
}

void Wal::on_step_done() {
  CHECK(busy_ && step_index_ < steps_.size());
  const Step& step = steps_[step_index_++];
  if (step.call == kBookmarkWrite) bookmark_ = step.bookmark;
  if (step.first_index) segments_.on_replaced(*step.first_index);
  if (step.ends_batch) segments_.prepare_spare(end_);
  if (step_index_ == steps_.size()) return finish(true);
  if (step.call == kLogSync || step.call == kBookmarkSync) client_->on_storage_progress();
  begin_step();
}

// ---- Compaction ----

void Wal::compact(LogIndex base) {
  segments_.release(base);
  maybe_remove_segment();
}

void Wal::maybe_remove_segment() {
  // A repair can wait for a long time, so its log is compacted too. But a segment must stay that
  // says that the repair goes on, and those of a release before 0.6.0 do not.
  if (!failure_.empty() || (repairing_ && !segments_.has_begun_current())) return;
  // Usually, nothing is removed while a write is in flight. The write may contain the first batch
  // of the next segment. If the oldest segment were removed before this batch is durable, a crash
  // could leave a log without any valid batch.
  //
  // There is one exception. If the write is waiting for the next segment, everything before the
  // write is durable, so the oldest segment can be removed. On a full disk, this may even be
  // necessary to make room for the next segment.
  //
  // The files of a damaged log must stay until the write that completes the repair is durable, and
  // this may be the write in flight.
  if (busy_ && (!waits_for_segment() || (segments_.has_obsolete() && !repairing_))) return;
  segments_.maybe_remove(/*keeps_obsolete=*/repairing_);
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
  const bool is_write = token == kLogWrite || token == kBookmarkWrite;
  is_retrying_ = false;
  if (is_write && status == DiskStatus::kNoSpace) {
    // The disk is full, so wait until retry_if_room() repeats the write. Waiting is safe, because
    // the node has not told anybody yet that the data is stored.
    waits_for_room_ = true;
    return;
  }
  if (status != DiskStatus::kOk) {
    // Give up on the log for good. Retrying a failed sync is unsafe, because the retry can succeed
    // even though the data is gone.
    const std::string file = token == kBookmarkWrite  ? bookmark_name(steps_[step_index_].bookmark)
                             : token == kBookmarkSync ? "the data directory"
                                                      : segments_.current_name();
    stop(fmt::format("{} of {} failed: {}", is_write ? "write" : "sync", file, to_string(status)));
    return;
  }
  on_step_done();
}

// Handles the completion of background work on the log's files, such as preallocating the next file
// or deleting an old one.
void Wal::on_segment_done(DiskToken token, DiskStatus status) {
  if (status == DiskStatus::kOk && waits_for_segment()) client_->on_storage_progress();
  switch (segments_.on_disk_done(token, status, end_)) {
    case SegmentFiles::Result::kNothing: return;
    case SegmentFiles::Result::kReady:
      if (waits_for_segment()) begin_step();
      return;
    case SegmentFiles::Result::kRemoved: return maybe_remove_segment();
    case SegmentFiles::Result::kFailed:
      // Creating or deleting a log file has failed. Stop writing the log altogether, because the
      // current log file is on the same failing disk.
      stop(fmt::format("{} failed: {}", segments_.describe(token), to_string(status)));
  }
}

// ---- A full disk ----

// A full disk may have no room for the snapshot that would free it, and a restart forgets which
// entries a snapshot may cover. So the node must compact its log before the disk is full.
void Wal::measure_room() {
  constexpr uint64_t kSegmentsAhead = 3;
  const uint64_t needed_bytes = kSegmentsAhead * file_bytes_ + 2 * snapshots_.newest_bytes();
  const uint64_t free_bytes = disk_.free_bytes();
  is_short_of_room_ = free_bytes < needed_bytes;
  // The headers of small batches can take the other half of a segment.
  const uint64_t per_segment =
      (SegmentLayout(file_bytes_).capacity() - segment_reserve_bytes(config_.segment_bytes)) / 2;
  const uint64_t spare_bytes = free_bytes - std::min(free_bytes, needed_bytes);
  CHECK(per_segment > 0 && per_segment < file_bytes_, "the reserve leaves no room for entries");
  uncommitted_bytes_max_ = per_segment * (1 + spare_bytes / file_bytes_);
}

void Wal::retry_if_room() {
  if (!failure_.empty()) return;
  const uint64_t free_bytes = disk_.free_bytes();
  if (waits_for_room_ && free_bytes > 0) {
    // The last write failed because the disk was full, and now there is room. Write the same bytes
    // to the same position again. This is safe even if the failed write stored some of them,
    // because they were never synced.
    is_retrying_ = true;
    waits_for_room_ = false;
    begin_step();
  }
  if (free_bytes >= segments_.room_for_spare()) segments_.retry_if_room();
}

uint64_t Wal::room_needed_bytes() const {
  if (segments_.lacks_room()) return segments_.room_for_spare();
  return is_full() ? std::max<uint64_t>(steps_[step_index_].bytes, 1) : 0;
}

// Stops the log permanently, because after a failed disk call nobody knows which data was lost.
// Reports the failure at once, even if no write is in flight.
void Wal::stop(std::string failure) {
  failure_ = std::move(failure);
  finish(false);
}

void Wal::finish(bool durable) {
  busy_ = false;
  CHECK(!durable || (last_batch_ > durable_batch_ && !waits_for_room_));
  CHECK(!durable || (step_index_ == steps_.size() && end_.segment == segments_.current_number()));
  CHECK(durable == failure_.empty());
  has_written_ = durable;
  if (durable) durable_batch_ = last_batch_;
  if (durable) maybe_remove_segment();
  client_->on_storage_done(durable, failure_);
}

}  // namespace tally
