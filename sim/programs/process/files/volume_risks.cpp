// The part of Volume that says what a power loss would take now. It changes nothing in a run.
#include <algorithm>

#include "sim/programs/process/files/volume.h"

namespace tally::sim::os {
namespace {

// A file that is gone needs none.
bool has_durable_name(const Inode& inode) {
  const InodePtr parent = inode.parent.lock();
  if (!parent || parent->place != Inode::Place::kDisk || !parent->entries.contains(inode.name))
    return true;
  const auto entry = parent->stored.durable_entries.find(inode.name);
  return inode.link_count == 0 || (entry != parent->stored.durable_entries.end() &&
                                   entry->second.get() == &inode && has_durable_name(*parent));
}

bool lacks_sync(const Stored& file, uint64_t last_ordinal) {
  return file.has_failed_sync || std::ranges::any_of(file.unsynced, [&](const auto& change) {
           return !change.is_resize && change.ordinal <= last_ordinal;
         });
}

}  // namespace

void Volume::note_saved(const InodePtr& file, uint64_t last_ordinal) {
  constexpr size_t kSavedCountMax = 16;
  uint64_t newest = 0;
  for (const Stored::Change& change : file->stored.unsynced) {
    if (change.ordinal <= last_ordinal) newest = change.ordinal;
  }
  if (newest > 0) saved_.emplace_back(newest, file);
  if (saved_.size() > kSavedCountMax) saved_.pop_front();
}

uint64_t Volume::last_saved_change() const {
  uint64_t newest = 0;
  for (const auto& [ordinal, known] : saved_) {
    const InodePtr file = known.lock();
    if (!file || has_durable_name(*file)) newest = std::max(newest, ordinal);
  }
  return newest;
}

bool Volume::has_unsaved_data(uint64_t last_change) const {
  return std::ranges::any_of(files(), [&](const InodePtr& file) {
    return file->link_count > 0 &&
           (lacks_sync(file->stored, last_change) ||
            (file->stored.last_journal_ordinal <= last_change && !has_durable_name(*file)));
  });
}

bool Volume::name_can_overtake(const Inode& inode, bool replaces) const {
  if (!holds(inode) || is_preparing_) return false;
  if (!inode.is_directory()) return lacks_sync(inode.stored, replaces && !is_harsh_ ? 0 : ordinal_);
  return std::ranges::any_of(inode.entries, [&](const auto& entry) {
    return entry.second && name_can_overtake(*entry.second, /*replaces=*/false);
  });
}

}  // namespace tally::sim::os
