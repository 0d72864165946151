#include "storage/dump.h"

#include <fmt/format.h>

#include <algorithm>
#include <cstdint>
#include <utility>

#include "core/session/log_command.h"
#include "core/wire/record.h"
#include "storage/log_format.h"
#include "storage/marker.h"
#include "storage/snapshot_store.h"

namespace tally {
namespace {

constexpr size_t kTextBytesMax = 48;

// Returns the bytes in quotes, with unprintable bytes as \xNN. If there are many bytes, returns
// only the first ones.
std::string quoted(std::string_view bytes) {
  std::string text = "\"";
  for (const char byte : bytes.substr(0, kTextBytesMax)) {
    const bool plain = byte >= ' ' && byte <= '~' && byte != '"' && byte != '\\';
    text += plain ? std::string(1, byte) : fmt::format("\\x{:02x}", static_cast<uint8_t>(byte));
  }
  return text + (bytes.size() > kTextBytesMax ? "\"..." : "\"");
}

// Describes the first command in the log entry `index`, and says how many more follow. The text
// leaves out session secrets and idempotency keys, so that people can safely share it.
std::string commands_text(uint64_t index, std::string_view data) {
  std::string text;
  size_t count = 0;
  for (; !data.empty(); ++count) {
    LogCommand command;
    if (!read_log_command(data, command)) return "unknown commands";
    if (count > 0) continue;
    const std::string what =
        command.command.empty()
            ? "asks for the outcome"
            : fmt::format("{} bytes {}", command.command.size(), quoted(command.command));
    switch (command.kind) {
      case LogCommand::Kind::kOpenSession: text = fmt::format("opens session {}", index); break;
      case LogCommand::Kind::kCloseSession:
        text = fmt::format("closes session {}", command.session.number);
        break;
      case LogCommand::Kind::kExecute:
        text = fmt::format("session {} request {}: {}", command.session.number, command.sequence,
                           what);
        break;
      case LogCommand::Kind::kSkipVersions:
        text = fmt::format("versions continue at {}", command.wall_time_us);
        break;
      case LogCommand::Kind::kTick:
        text =
            fmt::format("tick at feature level {}", static_cast<uint64_t>(command.feature_level));
        break;
      // Do not print the request's idempotency key. An attacker who knows the key could send a
      // request with it first, and the cluster would then not execute the real request.
      case LogCommand::Kind::kExecuteOnce: text = "request with a key: " + what; break;
    }
  }
  return count <= 1 ? text : fmt::format("{}; and {} more", text, count - 1);
}

// Creates the text that describes one file.
class Dump {
 public:
  Dump(std::string_view name, std::string_view bytes, Identity& owner)
      : bytes_(bytes),
        owner_(owner),
        directory_id_(owner.directory_id),
        segment_number_(segment_number(name).value_or(0)),
        snapshot_index_(snapshot_index(name)) {}

  std::string run(size_t& problem_count);

 private:
  size_t next_record(size_t from) const;
  void dump_gap(size_t from, size_t to);
  size_t dump_rest_of_slot(const Marker& marker);
  void check_file_end();
  void record(size_t at, const RecordView& record);
  std::string describe(size_t at, const RecordView& record);
  std::string describe_segment(size_t at, const SegmentHeader& header);
  std::string describe_batch(size_t at, const BatchHeader& header);
  std::string describe_marker(size_t at, const Marker& marker);
  std::string describe_snapshot(size_t at, const RecordView& record);
  std::string describe_snapshot_header(size_t at, const RecordView& record);
  void check_owner(const Identity& found);
  // Marks the current record as faulty. The dump prints `what` at the end of that record's line.
  void flag_problem(std::string what) { problem_ = std::move(what); }

  const std::string_view bytes_;
  Identity& owner_;
  // The data directory's id, or 0 if it is not known yet.
  uint64_t directory_id_;
  // The number in the name of a segment file. 0 if this is another kind of file.
  const uint64_t segment_number_;
  // For a snapshot file: the index of the last log entry that the snapshot covers, taken from the
  // file's name. Empty for all other files.
  const std::optional<LogIndex> snapshot_index_;
  // A batch is a group of records that were written together, and its header says how long it is.
  // This is the offset at which the current batch ends.
  size_t batch_end_ = 0;
  SegmentLayout layout_{bytes_.size()};
  uint64_t piece_count_ = 0;
  uint64_t hash_ = 0;
  // True: the record that ends a snapshot was found.
  bool ended_ = false;
  std::string problem_;
  std::string out_;
  size_t problem_count_ = 0;
};

std::string Dump::run(size_t& problem_count) {
  size_t at = 0;
  while (at < bytes_.size()) {
    RecordView view;
    size_t consumed = 0;
    if (read_record(bytes_.substr(at), view, consumed) == RecordStatus::kOk) {
      record(at, view);
      Marker marker;
      const bool is_slot = to_marker(view, marker) && marker.position.offset == at;
      at = is_slot ? dump_rest_of_slot(marker) : at + consumed;
      continue;
    }
    const size_t next = next_record(at + kRecordAlignment);
    dump_gap(at, next);
    at = next;
  }
  check_file_end();
  problem_count = problem_count_;
  return std::move(out_);
}

// Returns the offset of the next valid record at `from` or later, or the size of the file if there
// is none.
size_t Dump::next_record(size_t from) const {
  for (size_t at = from; at + kRecordHeaderBytes <= bytes_.size(); at += kRecordAlignment) {
    const char* head = bytes_.data() + at;
    const auto type = static_cast<uint8_t>(head[kRecordTypeAt]);
    // Compute the checksum only where the bytes look like a record header. Computing it at every
    // offset could take quadratic time.
    const bool plausible = type != 0 && type <= static_cast<uint8_t>(RecordType::kCopy) &&
                           head[kRecordTypeAt + 1] == 0 && head[kRecordTypeAt + 2] == 0 &&
                           head[kRecordTypeAt + 3] == 0;
    RecordView view;
    size_t consumed = 0;
    if (plausible && read_record(bytes_.substr(at), view, consumed) == RecordStatus::kOk) return at;
  }
  return bytes_.size();
}

// Describes a part of the file that is not a valid record, and appends this description to the
// output. The part consists of the bytes between `from` and `to`.
void Dump::dump_gap(size_t from, size_t to) {
  const std::string_view bytes = bytes_.substr(from, to - from);
  // `used` is the length of `bytes` without trailing zeros. If all bytes are zero,
  // find_last_not_of() returns npos, and npos + 1 wraps around to 0.
  const size_t used = bytes.find_last_not_of('\0') + 1;
  const bool expected = used == 0 && from >= batch_end_ && !snapshot_index_;
  if (expected) {
    out_ += fmt::format("{:>9}  {} zeros\n", from, bytes.size());
    return;
  }
  ++problem_count_;
  if (used == 0) {
    out_ += fmt::format("!!{:>7}  {} zeros where a record should be\n", from, bytes.size());
    return;
  }
  out_ += fmt::format("!!{:>7}  {} bytes that are not a record (damage, or an unfinished write)\n",
                      from, used);
  if (used < bytes.size()) {
    out_ += fmt::format("{:>9}  {} zeros\n", from + used, bytes.size() - used);
  }
}

// Describes the copy behind `marker`, and returns where the slot ends. Other bytes in a slot are
// the remains of earlier copies, and no problem.
size_t Dump::dump_rest_of_slot(const Marker& marker) {
  if (const std::string_view copy = copy_behind(marker, bytes_); !copy.empty()) {
    out_ +=
        fmt::format("{:>9}  copy of the batch at offset {}: {} bytes\n",
                    marker.position.offset + kMarkerRecordBytes, marker.end_offset, copy.size());
  }
  return std::min<size_t>(layout_.slot_end(marker.position.offset), bytes_.size());
}

// If the end of the file is missing, adds a line to the output that reports this problem.
void Dump::check_file_end() {
  std::string_view what;
  if (segment_number_ != 0 && bytes_.size() < kSegmentBytesMin) {
    what = "and is too short for a segment";
  }
  if (snapshot_index_ && !ended_) what = "before the snapshot's end record";
  if (what.empty()) return;
  ++problem_count_;
  out_ += fmt::format("!!{:>7}  the file ends here, {}\n", bytes_.size(), what);
}

void Dump::check_owner(const Identity& found) {
  directory_id_ = found.directory_id;
  if (owner_.directory_id == 0) owner_ = found;
  if (found == owner_) return;
  std::string_view what = "data directory";
  if (found.node_id != owner_.node_id) what = "node";
  if (found.group_id != owner_.group_id) what = "group";
  if (found.cluster_id != owner_.cluster_id) what = "cluster";
  flag_problem(fmt::format("belongs to a different {} than the previous files", what));
}

void Dump::record(size_t at, const RecordView& record) {
  problem_.clear();
  const bool inside = at < batch_end_;
  const std::string text = describe(at, record);
  if (problem_.empty()) {
    out_ += fmt::format("{:>9}  {}{}\n", at, inside ? "  " : "", text);
    return;
  }
  ++problem_count_;
  out_ += fmt::format("!!{:>7}  {}{}: {}\n", at, inside ? "  " : "", text, problem_);
}

std::string Dump::describe(size_t at, const RecordView& record) {
  SegmentHeader segment;
  BatchHeader batch;
  HardState hard_state;
  EntryMark base;
  const uint64_t version = segment_format_version(record);
  if (version != 0 && version != kLogFormatVersion) {
    flag_problem(fmt::format(
        "has log format {}, but this program reads format {}; use the release that wrote it",
        version, kLogFormatVersion));
    return fmt::format("segment {:x}", record.index);
  }
  if (to_segment_header(record, segment)) return describe_segment(at, segment);
  if (to_batch_header(record, batch)) return describe_batch(at, batch);
  if (Marker marker; to_marker(record, marker)) return describe_marker(at, marker);
  if (record.type == RecordType::kCopy) return "copy of a batch";
  if (to_hard_state(record, hard_state)) return "hard state: " + hard_state_text(hard_state);
  if (to_reset(record, base)) {
    return fmt::format("reset: the log continues after entry {} of term {}", base.index.value(),
                       base.term.value());
  }
  if (is_repair_complete_record(record)) return "repair complete";
  if (Entry entry; to_entry(record, entry)) {
    std::string content = "no-op";
    if (entry.type == EntryType::kMembers) {
      content = fmt::format("members, {} bytes {}", record.payload.size(), quoted(record.payload));
    } else if (entry.type == EntryType::kCommand) {
      content = commands_text(record.index, record.payload);
    }
    return fmt::format("entry {}: term {}, log time {} ns, {}", record.index, record.term,
                       record.log_time_ns, content);
  }
  return describe_snapshot(at, record);
}

std::string Dump::describe_segment(size_t at, const SegmentHeader& header) {
  const Identity& identity = header.identity;
  check_owner(identity);
  if (at == 0) layout_ = SegmentLayout::of(bytes_, header);
  if (at == 0 && header.file_bytes > bytes_.size()) {
    flag_problem(fmt::format("the file was truncated: it had {} bytes and now has {}",
                             header.file_bytes, bytes_.size()));
  }
  if (segment_number_ != 0 && (at != 0 || header.number != segment_number_)) {
    flag_problem("in the wrong place");
  }
  return fmt::format(
      "segment {:x}: cluster {:#x}, group {:#x}, node {}, directory {:#x}; continues from segment "
      "{:x} offset {}; {}; last entry {} of term {}; {} bytes{}",
      header.number, identity.cluster_id, identity.group_id, identity.node_id.value(),
      identity.directory_id, header.previous_end.segment, header.previous_end.offset,
      hard_state_text(header.hard_state), header.last.index.value(), header.last.term.value(),
      header.file_bytes, header.begins_repair ? "; begins a repair" : "");
}

std::string Dump::describe_batch(size_t at, const BatchHeader& header) {
  const bool here = header.position.offset == at &&
                    (segment_number_ == 0 || header.position.segment == segment_number_);
  if (!here) flag_problem("in the wrong place");
  if (directory_id_ != 0 && header.directory_id != directory_id_) {
    flag_problem(fmt::format("belongs to the data directory {:#x}", header.directory_id));
  }
  if (here) batch_end_ = at + kBatchRecordBytes + header.body_bytes;
  if (here && batch_end_ > bytes_.size()) flag_problem("the file ends in the middle of this batch");
  return fmt::format(
      "batch {} at segment {:x} offset {}: {} bytes follow; synced before: segment {:x} offset {}; "
      "{}",
      header.number, header.position.segment, header.position.offset, header.body_bytes,
      header.synced_up_to.segment, header.synced_up_to.offset, hard_state_text(header.hard_state));
}

std::string Dump::describe_marker(size_t at, const Marker& marker) {
  if (marker.position.offset != at ||
      (segment_number_ != 0 && marker.position.segment != segment_number_)) {
    flag_problem("in the wrong place");
  } else if (marker.end_offset > std::max(batch_end_, kSegmentRecordBytes)) {
    flag_problem("the batches end before that");
  }
  return fmt::format("marker: synced up to batch {}, which ends at offset {}; {}", marker.batch,
                     marker.end_offset, hard_state_text(marker.hard_state));
}

std::string Dump::describe_snapshot(size_t at, const RecordView& record) {
  switch (record.type) {
    case RecordType::kSnapshot: return describe_snapshot_header(at, record);
    case RecordType::kPiece:
      hash_ = snapshot_hash(hash_, record.payload);
      if (record.index != piece_count_ || record.term != hash_) {
        flag_problem("a different piece was expected here");
      }
      ++piece_count_;
      // Print only the size, not the content, because a snapshot can contain the clients' session
      // secrets.
      return fmt::format("piece {}: {} bytes", record.index, record.payload.size());
    case RecordType::kSnapshotEnd:
      if (record.index != piece_count_ || record.term != hash_) {
        flag_problem("does not match the pieces before it");
      }
      ended_ = true;
      return fmt::format("end of {} pieces with hash {:016x}", record.index, record.term);
    default:
      flag_problem("unknown type or format");
      return fmt::format("a record of type {} and index {}", static_cast<unsigned>(record.type),
                         record.index);
  }
}

std::string Dump::describe_snapshot_header(size_t at, const RecordView& record) {
  const std::string text = fmt::format("snapshot up to {} of term {}, log time {} ns", record.index,
                                       record.term, record.log_time_ns);
  SnapshotContent content;
  const std::string error = parse_snapshot_header(record, content);
  if (!error.empty()) {
    flag_problem(error);
    return text;
  }
  const Identity& identity = content.identity;
  check_owner(identity);
  if (at != 0 || (snapshot_index_ && snapshot_index_->value() != record.index)) {
    flag_problem("in the wrong place");
  }
  return fmt::format("{}: cluster {:#x}, group {:#x}, node {}, directory {:#x}", text,
                     identity.cluster_id, identity.group_id, identity.node_id.value(),
                     identity.directory_id);
}

}  // namespace

std::string dump_file(std::string_view name, std::string_view bytes, Identity& owner,
                      size_t& problem_count) {
  return Dump(name, bytes, owner).run(problem_count);
}

}  // namespace tally
