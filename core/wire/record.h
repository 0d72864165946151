// A record is the format in which a log entry is stored on disk and sent to other nodes. The
// storage also uses records for other things that it writes.
//
// All integers are little-endian. These are the fields of a record:
// - bytes 0 to 7: checksum, which is the XXH3-64 hash of the bytes from 8 to 40 + payload_bytes
// - bytes 8 to 11: payload_bytes
// - byte 12: type (RecordType)
// - bytes 13 to 15: zeros
// - bytes 16 to 23: index of the log entry; other record types use these bytes for other numbers
// - bytes 24 to 31: term
// - bytes 32 to 39: log_time_ns
// - from byte 40 on: payload
//
// If the first eight bytes are zero, no record was ever written at this place. So a checksum must
// never be 0: if the hash is 0, 1 is stored instead.
#pragma once

#include <cstddef>
#include <cstdint>
#include <string>
#include <string_view>

#include "core/wire/entry.h"

namespace tally {

inline constexpr size_t kRecordHeaderBytes = 40;
// Every record begins at an offset that is a multiple of this number.
inline constexpr size_t kRecordAlignment = 8;
// The offsets of the type, the index and the term in a record.
inline constexpr size_t kRecordTypeAt = 12;
inline constexpr size_t kRecordIndexAt = 16;
inline constexpr size_t kRecordTermAt = 24;
inline constexpr size_t kRecordPayloadBytesMax = 1 << 20;

// Says what a record contains. The values 1 to 31 are reserved for log entries, and are the same as
// in EntryType. A newer release may add types in this range. The values from 32 on are used only in
// storage/.
enum class RecordType : uint8_t {
  kNoop = 1,
  kCommand = 2,
  kMembers = 3,
  kHardState = 32,
  kBatch = 33,
  kSegment = 34,
  kReset = 35,
  kSnapshot = 36,
  kPiece = 37,
  kSnapshotEnd = 38,
  kRepairComplete = 39,
  kMarker = 40,
  kCopy = 41,
};

// Log entries and some other data are stored and sent in a common format, called a record. This
// struct holds the fields of one record after decoding.
struct RecordView {
  RecordType type = RecordType::kNoop;
  uint64_t index = 0;
  uint64_t term = 0;
  uint64_t log_time_ns = 0;
  // The data of the record. read_record() does not copy the data, so this view points into the
  // buffer that was read.
  std::string_view payload;
};

// Returns the total size of a record: its header, its payload, and the padding up to a multiple of
// kRecordAlignment.
constexpr size_t record_bytes(size_t payload_bytes) {
  return (kRecordHeaderBytes + payload_bytes + kRecordAlignment - 1) & ~(kRecordAlignment - 1);
}

// Appends `record` to `out`.
// REQUIRES: the payload has at most kRecordPayloadBytesMax bytes.
void append_record(const RecordView& record, std::string& out);
// Appends the record of a log entry to `out`.
void append_entry_record(const Entry& entry, std::string& out);

// The result of read_record().
enum class RecordStatus : uint8_t {
  kOk,
  // The first eight bytes are zero, so no record was written here.
  kEmpty,
  // The record is incomplete, because `bytes` ends too early.
  kIncomplete,
  // The record is corrupt: its checksum or its size is wrong, or bytes that must be zero are not.
  kInvalid,
};

// Reads the record at the beginning of `bytes`. If the result is kOk, `record` is set, and
// `consumed` is the size of the record, including its padding.
RecordStatus read_record(std::string_view bytes, RecordView& record, size_t& consumed);

// Returns true if the record contains a log entry.
inline bool is_entry(const RecordView& record) {
  return record.type >= RecordType::kNoop && record.type < RecordType::kHardState;
}
// Converts `record` into `entry`, and copies its data. Returns false if the record is not a log
// entry. Unknown types of entry are accepted here, and are checked later by
// ReplicatedState::entry_error().
bool to_entry(const RecordView& record, Entry& entry);

}  // namespace tally
