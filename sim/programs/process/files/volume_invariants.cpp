// What holds for a Volume between any two calls, whatever programs and faults do.
#include "core/check.h"
#include "sim/programs/process/files/volume.h"

namespace tally::sim::os {
namespace {

// Returns the length that the file has once all its changes are durable.
uint64_t check_changes(const Inode& file, uint64_t last_ordinal) {
  const SparseBytes& durable = file.stored.durable;
  // The disk has no page beyond the end of a file.
  CHECK(durable.pages.empty() || durable.pages.rbegin()->first < durable.size,
        "the disk has a page beyond the end of {}", file.path());
  // Changes are in the order in which they were made. A sync of a range can split one in two.
  uint64_t ordinal = 0;
  for (const Stored::Change& change : file.stored.unsynced) {
    CHECK(ordinal <= change.ordinal && change.ordinal <= last_ordinal,
          "the change {} of {} is out of order", change.ordinal, file.path());
    ordinal = change.ordinal;
  }
  return file.stored.unsynced.empty() ? durable.size : file.stored.unsynced.back().size_after;
}

}  // namespace

void Volume::check_invariants() const {
  // The journal has only what is not durable yet, in the order in which it was made.
  uint64_t ordinal = committed_ordinal_;
  for (const JournalEntry& entry : journal_) {
    CHECK(ordinal < entry.ordinal, "the journal's entry {} is out of order", entry.ordinal);
    ordinal = entry.ordinal;
  }
  CHECK(ordinal <= ordinal_);
  // A sync that is under way has no result, and saves only what came before it.
  for (const Sync& sync : syncs_)
    CHECK(!sync.result->has_value() &&
          std::max(sync.data_ordinal, sync.journal_ordinal) <= ordinal_);
  for (const InodePtr& file : files()) {
    CHECK(holds(*file) && file->is_regular(), "{} is no file of the disk", file->path());
    // The disk and the unsynced changes add up to what programs see, unless a sync has lost some.
    const uint64_t size = check_changes(*file, ordinal_);
    CHECK(size == file->size || has_failed_sync_, "{} has {} bytes, but its changes give it {}",
          file->path(), file->size, size);
  }
}

}  // namespace tally::sim::os
