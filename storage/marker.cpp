#include "storage/marker.h"

#include <algorithm>
#include <bit>

#include "core/check.h"
#include "core/little_endian.h"

namespace tally {
namespace {

constexpr size_t kPayloadBytes = kMarkerRecordBytes - kRecordHeaderBytes;
constexpr uint64_t kLargeSlotBytes = 4096;
// A marker does not begin where its slot begins. The log may end exactly there, and recovery then
// expects zeros in place of the next batch header.
constexpr uint64_t kMarkerInSlotAt = 128;
static_assert(kMarkerInSlotAt >= kBatchRecordBytes &&
              kMarkerInSlotAt + kMarkerRecordBytes <= kLogSectorBytes);

constexpr uint64_t round_up(uint64_t value, uint64_t unit) {
  return (value + unit - 1) / unit * unit;
}

bool has_more_bits_than(std::string_view bytes, int bits_max) {
  int bits = 0;
  for (const char byte : bytes) {
    bits += std::popcount(static_cast<uint8_t>(byte));
    if (bits > bits_max) return true;
  }
  return false;
}

}  // namespace

void append_marker_record(const Marker& marker, std::string& out) {
  char payload[kPayloadBytes];
  put_little_endian(marker.end_offset, payload);
  put_little_endian(marker.hard_state.term.value(), payload + 8);
  put_little_endian(marker.hard_state.voted_for.value(), payload + 16);
  put_little_endian(marker.batch, payload + 24);
  append_record({.type = RecordType::kMarker,
                 .index = marker.position.segment,
                 .term = marker.position.offset,
                 .log_time_ns = marker.directory_id,
                 .payload = {payload, kPayloadBytes}},
                out);
}

bool to_marker(const RecordView& record, Marker& marker) {
  if (record.type != RecordType::kMarker || record.payload.size() != kPayloadBytes) return false;
  const char* payload = record.payload.data();
  marker.position = {record.index, record.term};
  marker.directory_id = record.log_time_ns;
  marker.end_offset = get_little_endian<uint64_t>(payload);
  marker.hard_state.term = Term(get_little_endian<uint64_t>(payload + 8));
  marker.hard_state.voted_for = NodeId(get_little_endian<uint64_t>(payload + 16));
  marker.batch = get_little_endian<uint64_t>(payload + 24);
  return marker.end_offset >= kSegmentRecordBytes && marker.end_offset < marker.position.offset;
}

uint64_t segment_file_bytes(uint64_t segment_bytes) {
  return std::max(round_up(segment_bytes, kLogSectorBytes), kSegmentBytesMin + 2 * kLogSectorBytes);
}

SegmentLayout::SegmentLayout(uint64_t file_bytes)
    : slot_bytes_(file_bytes >= kLargeSlotSegmentBytesMin ? kLargeSlotBytes : kLogSectorBytes),
      capacity_((std::max<uint64_t>(file_bytes / slot_bytes_, 2) - 2) * slot_bytes_) {}

uint64_t SegmentLayout::slots_offset(uint64_t used_bytes) const {
  return std::max(capacity_, round_up(used_bytes, slot_bytes_));
}

uint64_t SegmentLayout::marker_offset(uint64_t used_bytes, uint64_t slot) const {
  CHECK(slot < 2);
  return slots_offset(used_bytes) + slot * slot_bytes_ + kMarkerInSlotAt;
}

bool has_blank_sector(std::string_view bytes, uint64_t offset, int bits_max) {
  while (!bytes.empty()) {
    const std::string_view share = bytes.substr(0, kLogSectorBytes - offset % kLogSectorBytes);
    if (!has_more_bits_than(share, bits_max)) return true;
    bytes.remove_prefix(share.size());
    offset += share.size();
  }
  return false;
}

bool is_blank_header(std::string_view bytes) { return !has_more_bits_than(bytes, 1); }

}  // namespace tally
