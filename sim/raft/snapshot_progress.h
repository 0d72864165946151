// SnapshotProgress measures how far one node has come with the snapshots that leaders send it, so
// that a long transfer does not look like a standstill.
//
// A new leader may have another snapshot, which then begins at its first piece. So each snapshot
// counts by itself, and a piece that comes again counts for nothing.
#pragma once

#include <algorithm>
#include <cstdint>
#include <map>

#include "core/check.h"
#include "core/note.h"

namespace tally::sim {

class SnapshotProgress {
 public:
  // Returns true if the piece is new. `last_index` is where the logs ended when the wait began.
  // Later snapshots count as one, because a leader could go on making them for ever.
  bool on_piece(const Note& note, LogIndex last_index) {
    CHECK(note.kind == NoteKind::snapshot_piece_received);
    uint64_t& furthest = furthest_pieces_[std::min(note.snapshot_index, last_index + 1)];
    if (note.a <= furthest) return false;
    piece_count_ += note.a - furthest;
    furthest = note.a;
    return true;
  }

  uint64_t piece_count() const { return piece_count_; }

 private:
  std::map<LogIndex, uint64_t> furthest_pieces_;  // by the last index of the snapshot
  uint64_t piece_count_ = 0;                      // their sum
};

}  // namespace tally::sim
