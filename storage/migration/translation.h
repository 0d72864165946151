// Translates the snapshot and the log entries of release a6ac1cb into those of 1d7198a1.
//
// Each node does this by itself, with a snapshot and a log that may end anywhere, and without
// knowing what is committed. Raft still holds, because every entry keeps its index, term and time,
// and its translation depends only on the entries before it, which are the same wherever it is.
//
// The old sessions end here, because their ids could be guessed. They are replayed only to find the
// increments that were no repetitions. These are executed in a session that the translated entry
// opens and closes again, so the state has nothing but counters at every index.
#pragma once

#include "storage/migration/old_directory.h"

namespace tally::migration {

// Translates `data` in place. Returns false if it is not what a6ac1cb writes.
bool translate(NodeData& data);

}  // namespace tally::migration
