// Reads the log (format 5) and the snapshot of a data directory of release a6ac1cb. Changes
// nothing.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "core/env.h"
#include "core/node/storage.h"

namespace tally::migration {

// What a node has stored. The entries and the pieces are in the formats of one release.
struct NodeData {
  Identity identity;
  HardState hard_state;
  EntryMark snapshot_last;          // the last entry that the snapshot covers
  std::vector<std::string> pieces;  // empty: there is no snapshot
  std::vector<Entry> entries;       // those after the snapshot
};

struct OldDirectory {
  std::optional<NodeData> data;  // nullopt: there is no log of that release, or it is damaged
  std::string damage;            // names the file and the place
};

// Accepts what recovery of a6ac1cb calls whole. So a write that a crash has interrupted is left
// out, and anything invalid that a later header proves to have been synced is damage.
OldDirectory read_old_directory(Disk& disk, uint64_t directory_id);

}  // namespace tally::migration
