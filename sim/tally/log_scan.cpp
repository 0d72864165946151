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

// Adds the batch that follows `marker` as a whole copy, if there is one.
void add_copy(std::string_view bytes, const Marker& marker, std::vector<ScannedBatch>& batches) {
  RecordView copy;
  RecordView first;
  size_t consumed = 0;
  ScannedBatch batch;
  batch.copy_offset = marker.position.offset + kMarkerRecordBytes;
  if (read_record(bytes.substr(batch.copy_offset), copy, consumed) != RecordStatus::kOk ||
      copy.type != RecordType::kCopy ||
      read_record(copy.payload, first, consumed) != RecordStatus::kOk ||
      !to_batch_header(first, batch.header) || batch.header.position != marker.end() ||
      !read_body(copy.payload.substr(consumed), batch)) {
    return;
  }
  const auto place = std::ranges::find_if(
      batches, [&](const ScannedBatch& each) { return each.header.position >= marker.end(); });
  if (place == batches.end() || place->header.position != marker.end()) {
    batches.insert(place, std::move(batch));
  } else {
    place->copy_offset = batch.copy_offset;
  }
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
  for (const Marker& marker : found.markers) add_copy(bytes, marker, found.batches);
  return found;
}

}  // namespace tally::sim
