// A random crash hardly ever hits the few disk calls of a repair, a snapshot or a truncation. So
// after each of these calls, CrashCopies cuts the power of a copy of the disk, recovers the copy,
// and lets the oracles judge the result. The run itself goes on unchanged.
#pragma once

#include <cstdint>
#include <map>
#include <string_view>
#include <vector>

#include "core/note.h"
#include "sim/world/disk/sim_disk.h"
#include "storage/wal.h"

namespace tally::sim {

class CrashCopies {
 public:
  // Follows the first `window_count` occasions of each kind (Params.Disk.crash_copies).
  explicit CrashCopies(uint64_t window_count) : window_count_(window_count) {}

  // Call this with the notes of each step of the node.
  void on_notes(const std::vector<Note>& notes);
  // Call this when a call on `file`, or on the directory if that is empty, has completed. Returns
  // true if a copy is due.
  bool take_step(std::string_view file);
  // Returns what a node would find if `disk` lost its power now.
  static Recovered recover_copy(const SimDisk& disk, const WalConfig& config,
                                const Identity& identity);

 private:
  const uint64_t window_count_;
  std::map<NoteKind, uint64_t> opened_counts_;
  // How many further calls on segments, and on the directory, are followed by a copy.
  uint64_t log_steps_left_ = 0;
  uint64_t directory_steps_left_ = 0;
};

}  // namespace tally::sim
