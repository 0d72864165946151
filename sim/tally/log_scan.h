// Finds the batches and markers in the bytes of a segment. The result is used to judge recovery, so
// this search is brute force, and shares only the format with it.
#pragma once

#include <cstdint>
#include <string_view>
#include <vector>

#include "storage/log_format.h"
#include "storage/marker.h"

namespace tally::sim {

// A batch whose records are all valid, in its own place or in its copy.
struct ScannedBatch {
  BatchHeader header;
  std::vector<Entry> entries;
  bool has_hard_state = false;
  bool has_reset = false;
  bool completes_repair = false;
  uint64_t copy_offset = 0;  // 0: it has no whole copy

  bool begins_segment() const { return header.position.offset == kSegmentRecordBytes; }
  // Where the write of this batch began: at the segment's header, if it is the first one.
  uint64_t begin() const { return begins_segment() ? 0 : header.position.offset; }
  LogPosition end() const {
    return {header.position.segment,
            header.position.offset + kBatchRecordBytes + header.body_bytes};
  }
  bool has_only_entries() const { return !has_hard_state && !has_reset && !completes_repair; }
};

struct ScannedSegment {
  std::vector<ScannedBatch> batches;
  std::vector<Marker> markers;
  // The highest position that a header or marker in the segment proves to have been synced.
  LogPosition proven;
};

ScannedSegment scan_segment(uint64_t number, std::string_view bytes);

}  // namespace tally::sim
