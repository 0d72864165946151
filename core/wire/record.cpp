#include "core/wire/record.h"

#define XXH_INLINE_ALL
#include <xxhash.h>

#include "core/check.h"
#include "core/little_endian.h"

namespace tally {
namespace {

// Offsets and sizes of the fields in a record's header. The comment in record.h explains all
// fields.
constexpr size_t kChecksumBytes = 8;
constexpr size_t kPayloadBytesAt = 8;
constexpr size_t kReservedAt = 13;
constexpr size_t kLogTimeAt = 32;

// Returns the checksum of the record at the address `record`. It is never 0, because a 0 in place
// of the checksum means that no record was written there.
uint64_t record_checksum(const char* record, size_t payload_bytes) {
  const uint64_t hash =
      XXH3_64bits(record + kChecksumBytes, kRecordHeaderBytes - kChecksumBytes + payload_bytes);
  return hash == 0 ? 1 : hash;
}

bool all_zero(std::string_view bytes) {
  for (const char byte : bytes) {
    if (byte != 0) return false;
  }
  return true;
}

}  // namespace

void append_record(const RecordView& record, std::string& out) {
  CHECK(record.payload.size() <= kRecordPayloadBytesMax, "a record's payload of {} bytes",
        record.payload.size());
  char header[kRecordHeaderBytes] = {};
  put_little_endian(static_cast<uint32_t>(record.payload.size()), header + kPayloadBytesAt);
  header[kRecordTypeAt] = static_cast<char>(record.type);
  put_little_endian(record.index, header + kRecordIndexAt);
  put_little_endian(record.term, header + kRecordTermAt);
  put_little_endian(record.log_time_ns, header + kLogTimeAt);

  const size_t start = out.size();
  out.append(header, kRecordHeaderBytes);
  out.append(record.payload);
  // Now that the header and the payload are both in `out`, compute their checksum and write it at
  // the start of the record.
  put_little_endian(record_checksum(out.data() + start, record.payload.size()), out.data() + start);
  out.append(record_bytes(record.payload.size()) - kRecordHeaderBytes - record.payload.size(),
             '\0');
}

uint64_t snapshot_hash(uint64_t previous_hash, std::string_view piece) {
  return XXH3_64bits_withSeed(piece.data(), piece.size(), previous_hash);
}

void append_entry_record(const Entry& entry, std::string& out) {
  append_record({.type = static_cast<RecordType>(entry.type),
                 .index = entry.index.value(),
                 .term = entry.term.value(),
                 .log_time_ns = entry.log_time.value(),
                 .payload = entry.data.view()},
                out);
}

RecordStatus read_record(std::string_view bytes, RecordView& record, size_t& consumed) {
  if (bytes.size() < kChecksumBytes) return RecordStatus::kIncomplete;
  const uint64_t checksum = get_little_endian<uint64_t>(bytes.data());
  if (checksum == 0) return RecordStatus::kEmpty;
  if (bytes.size() < kRecordHeaderBytes) return RecordStatus::kIncomplete;

  const size_t payload_bytes = get_little_endian<uint32_t>(bytes.data() + kPayloadBytesAt);
  if (payload_bytes > kRecordPayloadBytesMax) return RecordStatus::kInvalid;
  const size_t whole_bytes = record_bytes(payload_bytes);
  if (bytes.size() < whole_bytes) return RecordStatus::kIncomplete;
  if (record_checksum(bytes.data(), payload_bytes) != checksum) return RecordStatus::kInvalid;

  const size_t end = kRecordHeaderBytes + payload_bytes;
  if (!all_zero(bytes.substr(kReservedAt, kRecordIndexAt - kReservedAt)) ||
      !all_zero(bytes.substr(end, whole_bytes - end))) {
    return RecordStatus::kInvalid;
  }
  record.type = static_cast<RecordType>(bytes[kRecordTypeAt]);
  record.index = get_little_endian<uint64_t>(bytes.data() + kRecordIndexAt);
  record.term = get_little_endian<uint64_t>(bytes.data() + kRecordTermAt);
  record.log_time_ns = get_little_endian<uint64_t>(bytes.data() + kLogTimeAt);
  record.payload = bytes.substr(kRecordHeaderBytes, payload_bytes);
  consumed = whole_bytes;
  return RecordStatus::kOk;
}

bool to_entry(const RecordView& record, Entry& entry) {
  if (!is_entry(record)) return false;
  entry.index = LogIndex(record.index);
  entry.term = Term(record.term);
  entry.log_time = LogTime(record.log_time_ns);
  entry.type = static_cast<EntryType>(record.type);
  entry.data = Bytes(record.payload);
  return true;
}

}  // namespace tally
