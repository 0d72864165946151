#include "sim/tally/log_scan.h"

#include <algorithm>
#include <utility>

namespace tally::sim {
namespace {

// Reads the records after a batch header. Returns false if one of them is invalid or missing.
bool read_body(std::string_view rest, ScannedBatch& batch) {
  const auto add = [&](size_t /*offset*/, const RecordView& record) {
    if (Entry entry; to_entry(record, entry)) batch.entries.push_back(std::move(entry));
    batch.has_hard_state |= record.type == RecordType::kHardState;
    batch.has_reset |= record.type == RecordType::kReset;
    batch.completes_repair |= record.type == RecordType::kRepairComplete;
    return true;
  };
  return for_each_record(rest.substr(0, batch.header.body_bytes), add) == batch.header.body_bytes;
}

}  // namespace

ScannedSegment scan_segment(uint64_t number, std::string_view bytes) {
  ScannedSegment found;
  const char* const data = bytes.data();
  const uint64_t size = bytes.size();
  for (uint64_t at = 0; at + kRecordHeaderBytes <= size; at += kRecordAlignment) {
    const auto type = static_cast<RecordType>(data[at + kRecordTypeAt]);
    if (type != RecordType::kSegment && type != RecordType::kBatch && type != RecordType::kMarker) {
      continue;
    }
    RecordView record;
    size_t consumed = 0;
    if (read_record(bytes.substr(at), record, consumed) != RecordStatus::kOk) continue;
    const LogPosition here{number, at};
    SegmentHeader segment;
    ScannedBatch batch;
    Marker marker;
    if (to_segment_header(record, segment) && at == 0 && segment.number == number) {
      found.proven = std::max(found.proven, segment.previous_end);
    } else if (to_batch_header(record, batch.header) && batch.header.position == here) {
      found.proven = std::max(found.proven, batch.header.synced_up_to);
      if (read_body(bytes.substr(at + consumed), batch)) found.batches.push_back(std::move(batch));
    } else if (to_marker(record, marker) && marker.position == here) {
      found.proven = std::max(found.proven, marker.end());
      found.markers.push_back(marker);
    }
  }
  return found;
}

}  // namespace tally::sim
