#include "storage/marker.h"

#include <algorithm>
#include <bit>

#include "core/check.h"
#include "core/little_endian.h"

namespace tally {
namespace {

constexpr size_t kPayloadBytes = kMarkerRecordBytes - kRecordHeaderBytes;
constexpr uint64_t kLargeBlockBytes = 4096;
// A slot takes this share of its segment, up to the size at which a copy costs about as much as a
// second sync.
constexpr uint64_t kSlotsPerSegment = 16;
constexpr uint64_t kSlotBytesMax = 256 << 10;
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

std::optional<Marker> marker_at(std::string_view segment, LogPosition at, uint64_t directory_id) {
  RecordView record;
  size_t consumed = 0;
  Marker marker;
  if (at.offset >= segment.size() ||
      read_record(segment.substr(at.offset, kMarkerRecordBytes), record, consumed) !=
          RecordStatus::kOk ||
      !to_marker(record, marker) || marker.position != at || marker.directory_id != directory_id) {
    return std::nullopt;
  }
  return marker;
}

void append_copy_record(std::string_view batch, std::string& out) {
  append_record({.type = RecordType::kCopy, .payload = batch}, out);
}

std::string_view copy_behind(const Marker& marker, std::string_view segment) {
  RecordView copy;
  RecordView first;
  size_t consumed = 0;
  BatchHeader header;
  const std::string_view rest = segment.substr(marker.position.offset + kMarkerRecordBytes);
  const bool is_whole = read_record(rest, copy, consumed) == RecordStatus::kOk &&
                        copy.type == RecordType::kCopy &&
                        read_record(copy.payload, first, consumed) == RecordStatus::kOk &&
                        to_batch_header(first, header) && header.position == marker.end() &&
                        header.directory_id == marker.directory_id &&
                        header.body_bytes == copy.payload.size() - consumed &&
                        marker.end_offset + copy.payload.size() < marker.position.offset;
  return is_whole ? copy.payload : std::string_view();
}

uint64_t segment_file_bytes(uint64_t segment_bytes) {
  return std::max(round_up(segment_bytes, kLogSectorBytes), kSegmentBytesMin + 2 * kLogSectorBytes);
}

SegmentLayout::SegmentLayout(uint64_t file_bytes)
    : SegmentLayout(file_bytes, std::min(file_bytes / kSlotsPerSegment, kSlotBytesMax)) {}

SegmentLayout::SegmentLayout(uint64_t file_bytes, uint64_t slot_bytes_max)
    : block_bytes_(file_bytes >= kLargeBlockSegmentBytesMin ? kLargeBlockBytes : kLogSectorBytes),
      slot_bytes_(std::max<uint64_t>(slot_bytes_max / block_bytes_, 1) * block_bytes_),
      capacity_(std::max(file_bytes / block_bytes_ * block_bytes_, 2 * slot_bytes_) -
                2 * slot_bytes_) {}

SegmentLayout SegmentLayout::of(std::string_view segment, const SegmentHeader& header) {
  const SegmentLayout small(header.file_bytes, 0);
  const LogPosition in_last_block{header.number, small.marker_offset(0, 1)};
  const bool is_small = marker_at(segment, in_last_block, header.identity.directory_id).has_value();
  return is_small ? small : SegmentLayout(header.file_bytes);
}

uint64_t SegmentLayout::slots_offset(uint64_t used_bytes) const {
  return std::max(capacity_, round_up(used_bytes, block_bytes_));
}

uint64_t SegmentLayout::marker_offset(uint64_t used_bytes, uint64_t slot) const {
  CHECK(slot < 2);
  return slots_offset(used_bytes) + slot * slot_bytes_ + kMarkerInSlotAt;
}

uint64_t SegmentLayout::slot_end(uint64_t marker_offset) const {
  return marker_offset + slot_bytes_ - kMarkerInSlotAt;
}

uint64_t SegmentLayout::copy_bytes_max() const {
  return slot_bytes_ - kMarkerInSlotAt - kMarkerRecordBytes - kRecordHeaderBytes;
}

bool has_blank_sector(std::string_view bytes, uint64_t offset) {
  while (!bytes.empty()) {
    const std::string_view share = bytes.substr(0, kLogSectorBytes - offset % kLogSectorBytes);
    if (!has_more_bits_than(share, 0)) return true;
    bytes.remove_prefix(share.size());
    offset += share.size();
  }
  return false;
}

bool is_blank_header(std::string_view bytes) { return !has_more_bits_than(bytes, 1); }

}  // namespace tally
