// The marker tells recovery how far the log is known to be durable.
//
// A batch header proves that all earlier batches were synced, but it lies next to them, so one bad
// block can destroy both, and nothing proves the newest batch. So each segment ends with two slots,
// in blocks of their own. After the sync of a batch, the log writes a marker that names this batch
// into one of them. The next sync of the file makes the marker durable.
//
// The slots lie behind the last batch, where a reader that knows no markers sees the remains of an
// unfinished write. Such a reader ignores them, and continues in a new segment.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>

#include "core/wire/entry.h"
#include "core/wire/record.h"
#include "storage/log_format.h"

namespace tally {

// A disk writes this many bytes completely or not at all.
inline constexpr uint64_t kLogSectorBytes = 512;
inline constexpr size_t kMarkerRecordBytes = record_bytes(32);
// A segment of at least this size has slots of 4 KiB, the block of most disks and file systems.
// Smaller segments, which the simulator uses, have slots of one sector.
inline constexpr uint64_t kLargeSlotSegmentBytesMin = 16 << 10;

struct Marker {
  // Where the marker itself is stored. It is valid nowhere else.
  LogPosition position;
  uint64_t directory_id = 0;
  // The offset, in the marker's segment, up to which the log had been synced.
  uint64_t end_offset = 0;
  // The term, the vote and the number of the batch that ends there.
  HardState hard_state;
  uint64_t batch = 0;

  LogPosition end() const { return {position.segment, end_offset}; }
};

void append_marker_record(const Marker& marker, std::string& out);
// Returns false if `record` has another type or is malformed.
bool to_marker(const RecordView& record, Marker& marker);

// Returns the size of the files of a log whose segments are configured to have `segment_bytes`:
// whole sectors, with room for the slots and at least kSegmentBytesMin.
uint64_t segment_file_bytes(uint64_t segment_bytes);

// Divides a segment into the part for batches and the two slots.
class SegmentLayout {
 public:
  // `file_bytes`: the size to which the file was filled with zeros.
  explicit SegmentLayout(uint64_t file_bytes);

  // Batches end at or before this offset, except for one that is too large for any segment.
  uint64_t capacity() const { return capacity_; }
  // Returns where the slots begin if the batches reach up to `used_bytes`. Behind a batch that
  // exceeds capacity(), the slots make the file grow.
  uint64_t slots_offset(uint64_t used_bytes) const;
  // Returns the offset of the marker in `slot`, which is 0 or 1.
  uint64_t marker_offset(uint64_t used_bytes, uint64_t slot) const;

 private:
  uint64_t slot_bytes_;
  uint64_t capacity_;
};

// Segments are filled with zeros in advance, so a torn write leaves a sector in which its own bytes
// are all zero. Returns true if `bytes`, which begin at `offset` of a file, have a sector in which
// at most `bits_max` of their bits are set.
bool has_blank_sector(std::string_view bytes, uint64_t offset, int bits_max = 0);
// Returns true if `bytes`, the place of a header, are zeros. One flipped bit makes no difference,
// because a header has far more bits.
bool is_blank_header(std::string_view bytes);

// Returns true if `state` has a higher term than `other`, or the first vote of the same term.
constexpr bool is_later_vote(const HardState& state, const HardState& other) {
  return state.term > other.term ||
         (state.term == other.term && other.voted_for == kNoNode && state.voted_for != kNoNode);
}

}  // namespace tally
