// The two slots at the end of a segment. They tell recovery how far the log is durable, and keep
// the newest batch a second time.
//
// A batch header proves that all earlier batches were synced, but it lies next to them, so one bad
// block can destroy both. A slot lies in blocks of its own, and holds a marker with the same proof.
//
// Nothing can prove the newest batch without a second sync, and zeros in it look like a write that
// never finished. So the marker that names the batch before it is followed by a copy, and the same
// sync makes the batch and its copy durable. The slots take turns, so a copy stays until a durable
// marker names its batch.
//
// The slots lie behind the last batch, where a reader that knows no markers sees the remains of an
// unfinished write. Such a reader ignores them, and continues in a new segment.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

#include "core/wire/entry.h"
#include "core/wire/record.h"
#include "storage/log_format.h"

namespace tally {

// A disk writes this many bytes completely or not at all.
inline constexpr uint64_t kLogSectorBytes = 512;
inline constexpr size_t kMarkerRecordBytes = record_bytes(32);
// The slots of a segment of at least this size consist of blocks of 4 KiB, as on most disks and
// file systems. Smaller segments, which the simulator uses, have blocks of one sector.
inline constexpr uint64_t kLargeBlockSegmentBytesMin = 16 << 10;

struct Marker {
  // Where the marker itself is stored. It is valid nowhere else.
  LogPosition position;
  uint64_t directory_id = 0;
  // The offset, in the marker's segment, up to which the log had been synced.
  uint64_t end_offset = 0;
  // The number of the batch that ends there, and its term and vote or later ones.
  HardState hard_state;
  uint64_t batch = 0;

  LogPosition end() const { return {position.segment, end_offset}; }
};

void append_marker_record(const Marker& marker, std::string& out);
// Returns false if `record` has another type or is malformed.
bool to_marker(const RecordView& record, Marker& marker);
// Returns the marker at `at`, if the bytes of that segment have a valid one of this directory
// there.
std::optional<Marker> marker_at(std::string_view segment, LogPosition at, uint64_t directory_id);

// Appends the copy of `batch`. One checksum covers the whole copy, because a torn write mixes it
// with the valid records of an earlier copy.
void append_copy_record(std::string_view batch, std::string& out);
// Returns the bytes of the batch that begins at marker.end(), if its whole copy follows `marker` in
// `segment`, and otherwise an empty view. So a later marker in the same slot retires a copy.
std::string_view copy_behind(const Marker& marker, std::string_view segment);

// Returns the size of the files of a log whose segments are configured to have `segment_bytes`:
// whole sectors, with room for the slots and at least kSegmentBytesMin.
uint64_t segment_file_bytes(uint64_t segment_bytes);

// Divides a segment into the part for batches and the two slots.
class SegmentLayout {
 public:
  // `file_bytes`: the size to which the file was filled with zeros.
  explicit SegmentLayout(uint64_t file_bytes);
  // Returns the layout of an existing segment. Up to release 0.8.0, a slot was always one block.
  static SegmentLayout of(std::string_view segment, const SegmentHeader& header);

  // Batches end at or before this offset, except for one that is too large for any segment.
  uint64_t capacity() const { return capacity_; }
  // Returns where the slots begin if the batches reach up to `used_bytes`. Behind a batch that
  // exceeds capacity(), the slots make the file grow.
  uint64_t slots_offset(uint64_t used_bytes) const;
  // Returns the offset of the marker in `slot`, which is 0 or 1.
  uint64_t marker_offset(uint64_t used_bytes, uint64_t slot) const;
  // Returns where the slot ends that has a marker at `marker_offset`.
  uint64_t slot_end(uint64_t marker_offset) const;
  // Returns the size of the largest batch whose copy fits into a slot.
  uint64_t copy_bytes_max() const;

 private:
  SegmentLayout(uint64_t file_bytes, uint64_t slot_bytes_max);

  uint64_t block_bytes_;
  uint64_t slot_bytes_;
  uint64_t capacity_;
};

// Segments are filled with zeros in advance, so a torn write leaves a sector in which its own bytes
// are all zero. Returns true if `bytes`, which begin at `offset` of a file, have such a sector.
bool has_blank_sector(std::string_view bytes, uint64_t offset);
// Returns true if `bytes`, the place of a header, are zeros. One flipped bit makes no difference,
// because a header has far more bits.
bool is_blank_header(std::string_view bytes);

// Returns true if `state` has a higher term than `other`, or the first vote of the same term.
constexpr bool is_later_vote(const HardState& state, const HardState& other) {
  return state.term > other.term ||
         (state.term == other.term && other.voted_for == kNoNode && state.voted_for != kNoNode);
}

}  // namespace tally
