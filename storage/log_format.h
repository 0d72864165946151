// This file defines the log's format on disk: the names of the segment files, and the log's own
// record types. All code that reads or writes the log goes through this file, so there is only one
// parser.
//
// Nothing here accesses the disk, and the parser is safe to call on invalid bytes. See
// core/wire/record.h for records in general, and storage/FORMAT.md for the exact layout.
#pragma once

#include <compare>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

#include "core/node/storage.h"
#include "core/wire/record.h"

namespace tally {

// The version of the log's format. This program refuses a log with any other version.
inline constexpr uint64_t kLogFormatVersion = 10;
// Recovery treats a segment file smaller than this as damaged. A crash cannot be the cause, because
// each segment is grown to full size and synced before it is renamed into place.
inline constexpr uint64_t kSegmentBytesMin = 1024;
inline constexpr size_t kSegmentRecordBytes = record_bytes(112);
inline constexpr size_t kBatchRecordBytes = record_bytes(48);
inline constexpr size_t kHardStateRecordBytes = record_bytes(0);
inline constexpr size_t kResetRecordBytes = record_bytes(0);
inline constexpr size_t kRepairCompleteRecordBytes = record_bytes(0);

// The position of a byte in the log. Segments are numbered from 1. Segment 0 stands for a position
// before the beginning of the log.
struct LogPosition {
  uint64_t segment = 0;
  uint64_t offset = 0;

  friend auto operator<=>(const LogPosition&, const LogPosition&) = default;
};

// The header at the start of every log file (segment). It is written together with the first data
// in that file.
struct SegmentHeader {
  uint64_t number = 0;  // the segment's number, which is also in the file's name
  Identity identity;    // the same in all segments of a data directory
  // Where the previous segment's data ends, or {0, 0} if there is no previous segment. That data
  // was synced before this header was written.
  LogPosition previous_end;
  // The newest term and vote that the log had stored before this segment began.
  HardState hard_state;
  // The last log entry before `previous_end`.
  EntryMark last;
  // The size of the file when it was created and filled with zeros. If the file is shorter than
  // this, it has lost its end, so the log is damaged.
  uint64_t file_bytes = 0;
  // True if the node found its old log damaged, and began a new log with this file. Recovery then
  // ignores all earlier files.
  bool begins_repair = false;
};

// The first record of a batch (type kBatch). A batch is a group of records that the node writes to
// its log together. It is atomic: after a crash, recovery uses all of its records or none of them.
struct BatchHeader {
  // A faulty disk can write data to the wrong place. To detect this, each header stores its own
  // position in the log. Recovery rejects a header that it finds anywhere else.
  LogPosition position;
  // Clients' commands are stored in the log, so a client could embed a fake header in one. Recovery
  // recognises real headers by this id of the data directory, which clients do not know.
  uint64_t directory_id = 0;
  // Everything before this position was already synced when this header was written. If recovery
  // finds bad data there, the cause must be disk corruption, and not an interrupted write.
  LogPosition synced_up_to;
  // The total size of the records that follow this header in the batch.
  uint64_t body_bytes = 0;
  // The node's term and vote after this batch of records. Every batch header repeats them, even if
  // they have not changed, so the newest header always has the current values.
  HardState hard_state;
  // A node numbers its log writes 1, 2, 3 and so on, and never starts over, even with a new log.
  // Its peers remember the latest number. If the number ever drops, they know that the node was
  // restored from an old backup.
  uint64_t number = 0;
};

// `tallyctl unsafe-recover` lets the numbers of the batches jump to the next multiple of this. So
// each of them tells how many recoveries the directory has been through.
inline constexpr uint64_t kBatchesPerRecovery = uint64_t{1} << 50;

// Returns a file name that consists of `prefix`, followed by `number` as 16 hexadecimal digits. The
// digits are formatted by hand, because fmt::format() would take 3 % of the time of a simulated
// run.
std::string name_with_number(std::string_view prefix, uint64_t number);
// Returns the number in a file name that consists of `prefix` and 16 hexadecimal digits. Returns
// nullopt for every other name.
std::optional<uint64_t> number_in_name(std::string_view name, std::string_view prefix);
std::string segment_name(uint64_t number);            // 1 gives "wal-0000000000000001"
std::string segment_temporary_name(uint64_t number);  // 1 gives "wal-0000000000000001.new"
// Returns the number in the name of a segment file. Returns nullopt if `name` is not such a name,
// or is only a segment's temporary name. Also returns nullopt if the number is 0 or implausibly
// high (above 2^62).
std::optional<uint64_t> segment_number(std::string_view name);
// Returns true for the name of a segment, and for its temporary name.
bool is_segment_file(std::string_view name);

// A log without its newest segment looks like a shorter log. So the name of an empty file, the
// bookmark, has the number of a durable batch in that segment. Renaming it needs neither space nor
// an inode, and it has no content that could be damaged. Releases before 0.7.0 ignore it.
std::string bookmark_name(uint64_t batch);  // 42 gives "bookmark-000000000000002a"
// Returns the batch that a bookmark names, or 0 if `name` is no bookmark.
uint64_t bookmarked_batch(std::string_view name);

// Each of these functions appends one record to `out`.
void append_segment_record(const SegmentHeader& header, std::string& out);
// To write a batch, append its records in this order, and skip those that you do not need:
// 1. The batch header, always.
// 2. kHardState, to store a term and vote.
// 3. kReset, to discard the existing log.
// 4. kRepairComplete, to note that a damaged log has been repaired.
// 5. The log entries, if any.
void append_batch_record(const BatchHeader& header, std::string& out);
void append_hard_state_record(const HardState& hard_state, std::string& out);
void append_repair_complete_record(std::string& out);
void append_reset_record(const EntryMark& base, std::string& out);

// Each of these functions decodes `record` into its second argument. It returns false if the record
// has another type or is malformed.
bool to_segment_header(const RecordView& record, SegmentHeader& header);
bool to_batch_header(const RecordView& record, BatchHeader& header);
bool to_hard_state(const RecordView& record, HardState& hard_state);
bool to_reset(const RecordView& record, EntryMark& base);
// Returns true if `record` says that the repair of the node's damaged log is complete: the leader
// has sent the lost data again.
bool is_repair_complete_record(const RecordView& record);
// Returns the term and the vote as a text for people, for example "term 5, vote for 3".
std::string hard_state_text(const HardState& hard_state);
// Returns the format version in a kSegment record, even if this program cannot read that version.
// Returns 0 if `record` is not a kSegment record.
uint64_t segment_format_version(const RecordView& record);

// Calls visit(offset, record) for each record in `bytes`. Stops at the first invalid record, or
// when `visit` returns false. Returns the offset at which it stopped.
template <class Visitor>
size_t for_each_record(std::string_view bytes, Visitor&& visit) {
  size_t offset = 0;
  while (offset < bytes.size()) {
    RecordView record;
    size_t consumed = 0;
    if (read_record(bytes.substr(offset), record, consumed) != RecordStatus::kOk) break;
    if (!visit(offset, record)) break;
    offset += consumed;
  }
  return offset;
}

}  // namespace tally
