// The file that `tallyctl backup` writes and `tallyd --restore` reads. This file does no I/O.
//
// A backup is the 8 bytes "TALLYBAK", followed by blocks. Numbers are little-endian.
//
//   block:  kind (4 bytes), size of the content (4), checksum (8), content
//
// The checksum is the XXH3-64 hash of the content. Its seed is the previous block's checksum (0 for
// the first), plus the block's first 8 bytes. So the last checksum covers the whole file, and no
// block can be left out or moved. The contents use the numbers and texts of core/packed.h:
//
//   1 start  the format (1), the cluster's name, and the time in seconds since 1970
//   2 group  its name, its kind, its identity, and the index, term and log time of its last entry
//   3 data   the next bytes of this group's snapshot (core/session/snapshot.h)
//   4 end    nothing
//
// The start comes first, then each group with its data, and then the end.
#pragma once

#include <cstddef>
#include <cstdint>
#include <functional>
#include <string>
#include <string_view>
#include <vector>

#include "core/wire/entry.h"

namespace tally {

// The largest content of a block.
inline constexpr size_t kBackupBlockBytesMax = size_t{64} << 10;

struct BackupGroup {
  std::string name;
  std::string kind;  // StateMachine::name()
  uint64_t identity = 0;
  EntryMark last = {};
};

// Each function returns the next bytes of the file. A copy of the writer continues from the same
// place, so a caller can go back to it.
class BackupWriter {
 public:
  std::string start(std::string_view cluster, uint64_t seconds_since_1970);
  std::string group(const BackupGroup& group);
  // REQUIRES: bytes.size() <= kBackupBlockBytesMax
  std::string data(std::string_view bytes);
  std::string end();

 private:
  std::string block(uint32_t kind, std::string_view content);

  uint64_t checksum_ = 0;
};

// What a backup says about itself.
struct Backup {
  std::string error = {};  // what is wrong with the file, and where; empty: the rest is valid
  std::string cluster = {};
  uint64_t seconds_since_1970 = 0;
  std::vector<BackupGroup> groups = {};
  uint64_t checksum = 0;  // of the whole file; not 0
  uint64_t bytes = 0;
};

// Returns `length` bytes of a file, or fewer at its end.
using ReadPart = std::function<std::string(uint64_t offset, size_t length)>;
// Gets the next bytes of the snapshot of Backup::groups[group]. A later block may still be damaged.
using OnBackupData = std::function<void(size_t group, std::string_view data)>;
// Reads one block at a time, and stops at the first damaged one.
Backup read_backup(const ReadPart& read, const OnBackupData& on_data = nullptr);
Backup read_backup(std::string_view file, const OnBackupData& on_data = nullptr);

}  // namespace tally
