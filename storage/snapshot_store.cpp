#include "storage/snapshot_store.h"

#include <fmt/format.h>

#include <algorithm>
#include <span>
#include <utility>

#include "core/check.h"
#include "core/little_endian.h"
#include "storage/log_format.h"

namespace tally {
namespace {

constexpr std::string_view kSnapshotPrefix = "snapshot-";
constexpr std::string_view kTemporaryName = "snapshot.new";
constexpr size_t kHeaderWordBytes = sizeof(uint64_t);
constexpr size_t kHeaderWordCount = 5;
constexpr size_t kEndRecordBytes = record_bytes(0);
// A new snapshot file is synced each time it has grown by this many bytes. Otherwise, a lot of
// unsynced data could pile up and delay the syncs of the log, which uses the same disk.
constexpr uint64_t kSyncIntervalBytes = uint64_t{1} << 20;
// When a disk call completes, the disk reports the call's id (its token). Ids from this value
// upwards are reserved for the reads that read_piece() starts.
constexpr DiskToken kFirstReadToken = DiskToken{1} << 62;

void append_header(const Identity& identity, const EntryMark& last, std::string& out) {
  char payload[sizeof(uint64_t[kHeaderWordCount])];
  put_little_endian(kSnapshotFormatVersion, payload);
  put_little_endian(identity.cluster_id, payload + kHeaderWordBytes);
  put_little_endian(identity.group_id, payload + 2 * kHeaderWordBytes);
  put_little_endian(identity.node_id.value(), payload + 3 * kHeaderWordBytes);
  put_little_endian(identity.directory_id, payload + 4 * kHeaderWordBytes);
  append_record({.type = RecordType::kSnapshot,
                 .index = last.index.value(),
                 .term = last.term.value(),
                 .log_time_ns = last.log_time.value(),
                 .payload = std::string_view(payload, sizeof(payload))},
                out);
}

}  // namespace

std::string snapshot_name(LogIndex last) { return name_with_number(kSnapshotPrefix, last.value()); }

std::optional<LogIndex> snapshot_index(std::string_view name) {
  const std::optional<uint64_t> index = number_in_name(name, kSnapshotPrefix);
  return index ? std::optional(LogIndex(*index)) : std::nullopt;
}

bool is_snapshot_file(std::string_view name) {
  return name == kTemporaryName || snapshot_index(name);
}

std::string parse_snapshot_header(const RecordView& record, SnapshotContent& content) {
  const auto word = [&](size_t i) {
    return get_little_endian<uint64_t>(record.payload.data() + i * kHeaderWordBytes);
  };
  if (record.type != RecordType::kSnapshot || record.payload.size() < kHeaderWordBytes) {
    return "offset 0: no snapshot's header";
  }
  content.format = word(0);
  if (content.format != kSnapshotFormatVersion) {
    return fmt::format("snapshot format {}, this program reads {}", content.format,
                       kSnapshotFormatVersion);
  }
  if (record.payload.size() != sizeof(uint64_t[kHeaderWordCount])) {
    return "offset 0: a snapshot's header of an unknown shape";
  }
  content.identity = {word(1), word(2), NodeId(word(3)), word(4)};
  content.id.last = {LogIndex(record.index), Term(record.term), LogTime(record.log_time_ns)};
  return {};
}

std::string parse_snapshot(std::string_view bytes, SnapshotContent& content) {
  content = {};
  uint64_t offset = 0;
  const auto error_at = [&](std::string_view what) {
    return fmt::format("offset {}: {}", offset, what);
  };
  while (true) {
    RecordView record;
    size_t consumed = 0;
    if (read_record(bytes.substr(offset), record, consumed) != RecordStatus::kOk) {
      return error_at("no valid record");
    }
    if (offset == 0) {
      std::string error = parse_snapshot_header(record, content);
      if (!error.empty()) return error;
    } else if (record.type == RecordType::kPiece) {
      content.id.hash = snapshot_hash(content.id.hash, record.payload);
      if (record.index != content.id.piece_count || record.term != content.id.hash) {
        return error_at("this piece has the wrong number or hash");
      }
      ++content.id.piece_count;
      content.offsets.push_back(offset);
      content.hashes.push_back(content.id.hash);
      content.pieces.emplace_back(record.payload);
    } else {
      content.offsets.push_back(offset);
      const bool is_end_record = record.type == RecordType::kSnapshotEnd &&
                                 record.index == content.id.piece_count &&
                                 record.term == content.id.hash;
      return is_end_record ? std::string() : error_at("no valid end record for this snapshot");
    }
    offset += consumed;
  }
}

// ---- Recovery ----

std::string SnapshotStore::recover(const Identity& expected, Recovered& result) {
  std::vector<std::string> names;
  for (const std::string& name : disk_.list()) {
    if (snapshot_index(name)) names.push_back(name);
  }
  std::string damage;
  // The names are sorted by the index of the snapshot. Begin with the newest snapshot, which is the
  // last.
  for (auto name = names.rbegin(); name != names.rend(); ++name) {
    if (newest_) {
      obsolete_files_.push_back(*name);
      continue;
    }
    std::string bytes;
    SnapshotContent content;
    std::string error = "cannot be read from the disk";
    if (disk_.read(*name, 0, disk_.size(*name).value_or(0), bytes) == DiskStatus::kOk) {
      error = parse_snapshot(bytes, content);
    } else {
      has_read_error_ = true;
    }
    if (content.format != 0 && content.format != kSnapshotFormatVersion) {
      result.outcome = Recovered::Outcome::kRefused;
      result.message = fmt::format("{} has {}: start the release that wrote it", *name, error);
      return {};
    }
    if (error.empty() && (content.identity.cluster_id != expected.cluster_id ||
                          content.identity.group_id != expected.group_id ||
                          content.identity.node_id != expected.node_id)) {
      error = fmt::format("belongs to node {} of cluster {:#x}, group {:#x}",
                          content.identity.node_id.value(), content.identity.cluster_id,
                          content.identity.group_id);
    }
    if (error.empty() && content.identity.directory_id != expected.directory_id) {
      error = fmt::format(
          "belongs to the data directory with id {:016x}, but this directory has id {:016x}",
          content.identity.directory_id, expected.directory_id);
    }
    if (error.empty() && snapshot_index(*name) != content.id.last.index) {
      error = "contains a different snapshot than its name says";
    }
    if (!error.empty()) {
      damage += fmt::format("{}{} {}", damage.empty() ? "" : "; ", *name, error);
      obsolete_files_.push_back(*name);
      continue;
    }
    newest_ = content.id;
    offsets_ = std::move(content.offsets);
    hashes_ = std::move(content.hashes);
    result.snapshot = content.id;
    result.pieces = std::move(content.pieces);
  }
  return damage;
}

void SnapshotStore::start(const Identity& identity, StorageClient* client) {
  identity_ = identity;
  client_ = client;
}

// ---- Writing ----

void SnapshotStore::begin(const EntryMark& last) {
  CHECK(!newest_ || last.index >= newest_->last.index, "a snapshot up to {} after one up to {}",
        last.index.value(), newest_->last.index.value());
  // If the disk is still writing the previous snapshot from this buffer, keep the buffer alive, and
  // use a new one for this snapshot.
  if (in_flight_) {
    retired_buffers_.emplace(generation_, std::move(buffer_));
    buffer_ = std::make_unique<std::string>();
    in_flight_ = false;
  }
  ++generation_;
  created_ = false;
  writing_id_ = SnapshotId{last, 0, 0};
  writing_offsets_.clear();
  writing_hashes_.clear();
  buffer_->clear();
  append_header(identity_, last, *buffer_);
  offset_ = 0;
  unsynced_bytes_ = 0;
}

void SnapshotStore::write_piece(std::string_view piece) {
  CHECK(generation_ > 0 && !in_flight_, "a piece before its snapshot, or during the previous one");
  CHECK(created_ == (writing_id_.piece_count > 0));
  if (created_) {
    offset_ += buffer_->size();
    buffer_->clear();
  }
  writing_id_.hash = snapshot_hash(writing_id_.hash, piece);
  writing_offsets_.push_back(offset_ + buffer_->size());
  writing_hashes_.push_back(writing_id_.hash);
  append_record({.type = RecordType::kPiece,
                 .index = writing_id_.piece_count,
                 .term = writing_id_.hash,
                 .log_time_ns = 0,
                 .payload = piece},
                *buffer_);
  ++writing_id_.piece_count;
  if (created_) {
    write_buffer(Step::kWrite);
  } else {
    disk_.create(kTemporaryName, token_for(Step::kCreate));
  }
}

void SnapshotStore::finish() {
  CHECK(created_, "a snapshot without a piece");
  CHECK(!in_flight_, "a snapshot ends while a piece is being written");
  CHECK(writing_offsets_.size() == writing_id_.piece_count);
  offset_ += buffer_->size();
  buffer_->clear();
  writing_offsets_.push_back(offset_);
  append_record({.type = RecordType::kSnapshotEnd,
                 .index = writing_id_.piece_count,
                 .term = writing_id_.hash,
                 .log_time_ns = 0,
                 .payload = {}},
                *buffer_);
  write_buffer(Step::kEnd);
}

void SnapshotStore::write_buffer(Step step) {
  CHECK(created_ && !buffer_->empty());
  unsynced_bytes_ += buffer_->size();
  disk_.write(kTemporaryName, offset_, std::as_bytes(std::span(*buffer_)), token_for(step));
}

void SnapshotStore::on_disk_done(DiskToken token, DiskStatus status) {
  if (token >= kFirstReadToken) {
    on_read(token, status);
    return;
  }
  if (static_cast<Step>(token & 0xff) == Step::kFreeSpace) return;
  const uint64_t generation = (token - kFirstToken) >> 8;
  if (generation != generation_) {  // the snapshot of this call was dropped
    CHECK(generation < generation_);
    retired_buffers_.erase(generation);
    return;
  }
  CHECK(in_flight_);
  in_flight_ = false;
  on_step(static_cast<Step>(token & 0xff), status);
}

bool SnapshotStore::is_sync(DiskToken token) {
  if (token >= kFirstReadToken) return false;
  switch (static_cast<Step>(token & 0xff)) {
    case Step::kSync:
    case Step::kEndSync:
    case Step::kRenameSync:
    case Step::kRemoveSync: return true;
    default: return false;
  }
}

void SnapshotStore::on_step(Step step, DiskStatus status) {
  if (step == Step::kCreate && status == DiskStatus::kExists) {
    disk_.truncate(kTemporaryName, 0, token_for(Step::kTruncate));
    return;
  }
  // Ignore errors in the removal of older snapshot files. The new snapshot has already been read
  // back successfully, so it does not matter if an older file stays behind or is already gone.
  const bool removing = step == Step::kRemove || step == Step::kRemoveSync;
  if (status != DiskStatus::kOk && !removing) {
    report_write_result(false, fmt::format("cannot write the snapshot up to entry {}: {}",
                                           writing_id_.last.index.value(), to_string(status)));
    if (status == DiskStatus::kNoSpace) free_disk_space();
    return;
  }
  switch (step) {
    case Step::kCreate:
    case Step::kTruncate:
      created_ = true;
      write_buffer(Step::kWrite);
      return;
    case Step::kWrite:
      if (unsynced_bytes_ < kSyncIntervalBytes) return report_write_result(true, {});
      unsynced_bytes_ = 0;
      disk_.sync(kTemporaryName, token_for(Step::kSync));
      return;
    case Step::kSync: return report_write_result(true, {});
    case Step::kEnd: disk_.sync(kTemporaryName, token_for(Step::kEndSync)); return;
    case Step::kEndSync:
      disk_.rename(kTemporaryName, snapshot_name(writing_id_.last.index), token_for(Step::kRename));
      return;
    case Step::kRename: disk_.sync_directory(token_for(Step::kRenameSync)); return;
    case Step::kRenameSync:
      read_back_count_ = 0;
      read_back_hash_ = 0;
      read_back();
      return;
    case Step::kReadBack:
      if (!verify_read_back()) {
        report_write_result(
            false,
            fmt::format("{} offset {}: the data that was read back differs from what was written",
                        snapshot_name(writing_id_.last.index), writing_offsets_[read_back_count_]));
        return;
      }
      if (++read_back_count_ < writing_offsets_.size()) return read_back();
      // The whole file was read back without errors. So the new snapshot replaces the previous one.
      if (newest_) obsolete_files_.push_back(snapshot_name(newest_->last.index));
      std::erase(obsolete_files_,
                 snapshot_name(writing_id_.last.index));  // an older file of this name is gone
      newest_ = writing_id_;
      offsets_ = std::move(writing_offsets_);
      hashes_ = std::move(writing_hashes_);
      remove_obsolete_files();
      return;
    case Step::kRemove: disk_.sync_directory(token_for(Step::kRemoveSync)); return;
    case Step::kRemoveSync:
      obsolete_files_.pop_back();
      remove_obsolete_files();
      return;
    case Step::kFreeSpace: break;
  }
  CHECK(false, "disk call {} is none of a snapshot's", static_cast<unsigned>(step));
}

// Reads the next record of the new file, to check that the disk contains what was written.
void SnapshotStore::read_back() {
  CHECK(writing_offsets_.size() == writing_id_.piece_count + 1);
  CHECK(read_back_count_ < writing_offsets_.size());
  const uint64_t begin = writing_offsets_[read_back_count_];
  const bool is_end_record = read_back_count_ + 1 == writing_offsets_.size();
  const uint64_t bytes =
      is_end_record ? kEndRecordBytes : writing_offsets_[read_back_count_ + 1] - begin;
  disk_.start_read(snapshot_name(writing_id_.last.index), begin, bytes, buffer_.get(),
                   token_for(Step::kReadBack));
}

// After writing a snapshot, we read it back to verify it. Returns true if the record just read
// matches what we wrote.
bool SnapshotStore::verify_read_back() {
  RecordView record;
  size_t consumed = 0;
  if (read_record(*buffer_, record, consumed) != RecordStatus::kOk) return false;
  const bool is_end_record = read_back_count_ + 1 == writing_offsets_.size();
  if (!is_end_record) read_back_hash_ = snapshot_hash(read_back_hash_, record.payload);
  return record.index == read_back_count_ && record.term == read_back_hash_ &&
         (!is_end_record || read_back_hash_ == writing_id_.hash);
}

void SnapshotStore::remove_obsolete_files() {
  if (obsolete_files_.empty()) return report_write_result(true, {});
  CHECK(newest_ && obsolete_files_.back() != snapshot_name(newest_->last.index));
  disk_.remove(obsolete_files_.back(), token_for(Step::kRemove));
}

// Called when the disk is full. Frees the disk space of the unfinished snapshot, because the log
// may need it.
void SnapshotStore::free_disk_space() {
  disk_.truncate(kTemporaryName, 0, kFirstToken + static_cast<DiskToken>(Step::kFreeSpace));
}

void SnapshotStore::report_write_result(bool ok, std::string error) {
  if (!ok) ++generation_;
  client_->on_snapshot_written(ok, error);
}

// ---- Reading ----

void SnapshotStore::read_piece(const SnapshotId& id, uint64_t piece) {
  const bool known = newest_ == id && piece < id.piece_count;
  CHECK(!known || (hashes_.size() == id.piece_count && offsets_.size() == id.piece_count + 1));
  const uint64_t begin = known ? offsets_[piece] : 0;
  const uint64_t bytes = known ? offsets_[piece + 1] - begin : 0;
  reads_.push_back({kFirstReadToken + ++read_count_, id, piece, known ? hashes_[piece] : 0, {}});
  disk_.start_read(snapshot_name(id.last.index), begin, bytes, &reads_.back().bytes,
                   reads_.back().token);
}

void SnapshotStore::on_read(DiskToken token, DiskStatus status) {
  const auto found = std::find_if(reads_.begin(), reads_.end(),
                                  [&](const Read& read) { return read.token == token; });
  CHECK(found != reads_.end());
  RecordView record;
  size_t consumed = 0;
  // A faulty disk could return damaged data, or even a valid record from another snapshot. So check
  // both that the record is intact and that it has the number and hash that we expect. Despite its
  // name, `record.term` holds the hash in snapshot records.
  const bool is_intact = status == DiskStatus::kOk &&
                         read_record(found->bytes, record, consumed) == RecordStatus::kOk &&
                         record.type == RecordType::kPiece && record.index == found->piece &&
                         record.term == found->hash;
  std::string data(is_intact ? record.payload : std::string_view());
  const SnapshotId id = found->id;
  const uint64_t piece = found->piece;
  // An older snapshot may have been removed meanwhile.
  if (!is_intact && newest_ == id && piece < id.piece_count) {
    damage_ =
        fmt::format("{} offset {}: {}", snapshot_name(id.last.index), offsets_[piece],
                    status == DiskStatus::kOk ? "the piece is invalid" : "the disk cannot read it");
  }
  // Mark this read as finished by setting its token to 0. Then remove all finished reads from the
  // front of the queue.
  found->token = 0;
  while (!reads_.empty() && reads_.front().token == 0) reads_.pop_front();
  client_->on_snapshot_read(id, piece, std::move(data));
}

}  // namespace tally
