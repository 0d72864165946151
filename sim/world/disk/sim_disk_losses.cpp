// This file contains the part of SimDisk that decides which data survives. It makes writes durable,
// loses unsynced writes in a crash, and damages stored data. It also contains the functions with
// which the simulator's checks inspect the disk. The calls that a node makes are in sim_disk.cpp.

#include <fmt/format.h>

#include <algorithm>
#include <cstring>
#include <utility>

#include "core/check.h"
#include "core/draw.h"
#include "sim/world/disk/sim_disk.h"

namespace tally::sim {

void SimDisk::copy_overlap(std::string_view bytes, uint64_t from, uint64_t begin, uint64_t end,
                           char* out) {
  const uint64_t shared_begin = std::max(from, begin);
  const uint64_t shared_end = std::min(from + bytes.size(), end);
  if (shared_begin >= shared_end) return;
  std::memcpy(out + (shared_begin - begin), bytes.data() + (shared_begin - from),
              shared_end - shared_begin);
}

// Simulates a successful sync of `file`. For example, if `covered` is 5, all writes and truncations
// with a serial number below 5 become durable.
void SimDisk::make_durable(File& file, uint64_t covered) {
  size_t count = 0;
  while (count < file.dirty.size() && file.dirty[count].ordinal < covered) {
    const Dirty& dirty = file.dirty[count++];
    const std::string_view data(file.dirty_data.data() + dirty.data, dirty.bytes);
    if (file.media.size() != dirty.size_after) file.media.resize(dirty.size_after);
    copy_overlap(data, dirty.offset, 0, file.media.size(), file.media.data());
    for (auto& [at, cached] : file.cached_writes) {
      copy_overlap(data, dirty.offset, at, at + cached.size(), cached.data());
    }
    clear_damage(file, dirty.offset, dirty.offset + dirty.bytes);
    if (dirty.bytes > 0) make_readable(file, dirty.offset, dirty.offset + dirty.bytes);
    if (dirty.is_write) {
      file.newest_write_offset = dirty.offset;
      host_.disk_synced(file.name, dirty.offset, data);
    }
  }
  drop_dirty(file, count);
}

// Decides at random which parts of the unsynced writes to `file` survive a crash or a failed sync.
// A real disk, too, may store some parts and lose others. The function handles only the writes
// whose serial number is below `covered`, and leaves later ones pending.
void SimDisk::persist_random_sectors(File& file, uint64_t covered) {
  touched_sectors_.clear();
  size_t count = 0;
  uint64_t size_max = file.media.size();
  bool resized = false;
  for (; count < file.dirty.size() && file.dirty[count].ordinal < covered; ++count) {
    const Dirty& dirty = file.dirty[count];
    resized = resized || dirty.size_after != file.media.size();
    // The simulator never corrupts the newest write to a file, because a node could not tell this
    // from an interrupted write. Extend the protected range so that it includes this write.
    file.newest_write_offset = std::min(file.newest_write_offset, dirty.offset);
    size_max = std::max(size_max, dirty.size_after);
    if (dirty.bytes == 0) continue;
    const uint64_t last_sector = (dirty.offset + dirty.bytes - 1) / kSectorBytes;
    for (uint64_t sector = dirty.offset / kSectorBytes; sector <= last_sector; ++sector) {
      touched_sectors_.emplace_back(sector, static_cast<uint32_t>(count));
    }
  }
  if (count == 0) return;
  // This number differs in every crash. It seeds the random choices below, so that crashes do not
  // always lose the same sectors.
  const uint64_t ordinal = file.dirty.front().ordinal;
  const auto draw_count = [&](DiskAspect aspect, uint64_t key, size_t most) {
    return scale(host_.disk_draw(file.key, ordinal, static_cast<uint64_t>(aspect), key), most + 1);
  };

  uint64_t size = file.media.size();
  if (resized) {
    const uint64_t survivors = draw_count(DiskAspect::kCrashSize, 0, count);
    if (survivors > 0) size = file.dirty[survivors - 1].size_after;
  }
  file.media.resize(size_max);
  surviving_sectors_.assign(count, 0);
  std::sort(touched_sectors_.begin(), touched_sectors_.end());
  for (size_t begin = 0, end = 0; begin < touched_sectors_.size(); begin = end) {
    const uint64_t sector = touched_sectors_[begin].first;
    while (end < touched_sectors_.size() && touched_sectors_[end].first == sector) ++end;
    const uint64_t survivors = draw_count(DiskAspect::kCrashSector, sector, end - begin);
    for (size_t i = begin; i < begin + survivors; ++i) {
      apply_sector(file, file.dirty[touched_sectors_[i].second], sector);
      if (sector * kSectorBytes < size) ++surviving_sectors_[touched_sectors_[i].second];
    }
  }
  file.media.resize(size);
  count_losses(file, count);
  drop_dirty(file, count);
}

// Linux marks the pages of a failed sync as clean. So they stay readable, although nothing will
// write them again.
void SimDisk::fail_sync(File& file, uint64_t covered) {
  for (const Dirty& dirty : file.dirty) {
    if (dirty.ordinal >= covered) break;
    file.cached_writes.emplace_back(dirty.offset, file.dirty_data.substr(dirty.data, dirty.bytes));
  }
  persist_random_sectors(file, covered);
}

// Adds to the statistics on writes that a crash or a failed sync has lost, completely or in part.
// Looks only at the first `count` elements of file.dirty.
void SimDisk::count_losses(const File& file, size_t count) {
  for (size_t i = 0; i < count; ++i) {
    const Dirty& dirty = file.dirty[i];
    if (!dirty.is_write || dirty.bytes == 0) continue;
    const uint64_t sectors =
        (dirty.offset + dirty.bytes - 1) / kSectorBytes - dirty.offset / kSectorBytes + 1;
    // The caller must have set surviving_sectors_[i] to the number of this write's sectors that
    // reached the disk.
    if (surviving_sectors_[i] == 0) {
      ++losses_.writes_lost;
    } else if (surviving_sectors_[i] < sectors) {
      ++losses_.writes_torn;
    }
  }
}

// A write can span several sectors, and a crash may keep only some of them. This function makes one
// of these sectors durable.
void SimDisk::apply_sector(File& file, const Dirty& dirty, uint64_t sector) {
  const std::string_view data(file.dirty_data.data() + dirty.data, dirty.bytes);
  const uint64_t begin = sector * kSectorBytes;
  const uint64_t end = std::min<uint64_t>(begin + kSectorBytes, file.media.size());
  if (begin >= end) return;
  copy_overlap(data, dirty.offset, begin, end, file.media.data() + begin);
  clear_damage(file, std::max(begin, dirty.offset), std::min(end, dirty.offset + dirty.bytes));
  make_readable(file, begin, end);
}

// ---- Damage to durable data ----

// Selects the byte that a fault will damage, among the durable bytes of the files whose names begin
// with `prefix`.
SimDisk::DamagePosition SimDisk::choose_damage_position(uint64_t place,
                                                        std::string_view prefix) const {
  std::vector<std::pair<std::string_view, uint32_t>> candidates;
  uint64_t total = 0;
  for (const Name& entry : durable_names_) {
    if (entry.name.substr(0, prefix.size()) != prefix) continue;
    candidates.emplace_back(entry.name, entry.file);
    const File& file = files_[entry.file];
    // Corrupt only bytes before the file's newest write. Even a correct node cannot detect
    // corruption in that write, because it looks like a write interrupted by a crash.
    total += std::min<uint64_t>(file.newest_write_offset, file.media.size());
  }
  if (total == 0) return {};
  std::sort(candidates.begin(), candidates.end());
  // Treat the bytes that may be damaged as one long array, and `place` as an index into it. With
  // two files of 100 bytes each, 130 means offset 30 in the second file.
  uint64_t left = place % total;
  for (const auto& [name, slot] : candidates) {
    const File& file = files_[slot];
    const uint64_t bytes = std::min<uint64_t>(file.newest_write_offset, file.media.size());
    if (left < bytes) return {slot, left};
    left -= bytes;
  }
  return {};
}

std::string SimDisk::flip_bit(uint64_t place, std::string_view prefix) {
  const DamagePosition at = choose_damage_position(place, prefix);
  if (at.file == kNone) return {};
  char& byte = files_[at.file].media[at.offset];
  byte = static_cast<char>(byte ^ (1 << (place >> 40 & 7)));
  record_damage(files_[at.file], at.offset + 1);
  return fmt::format("a bit flips at offset {} of file {}", at.offset, files_[at.file].name);
}

std::string SimDisk::misdirect_write(uint64_t place, std::string_view prefix) {
  const DamagePosition from = choose_damage_position(place, prefix);
  const DamagePosition to = choose_damage_position(place >> 20, prefix);
  if (from.file == kNone) return {};
  File& source = files_[from.file];
  File& target = files_[to.file];
  // Returns the start and the length of the range to damage: the sector that contains `offset`.
  const auto sector = [](const File& file, uint64_t offset) {
    const uint64_t begin = offset / kSectorBytes * kSectorBytes;
    // If the newest write were damaged, the node would assume that a crash had interrupted it, and
    // silently drop it. Even a correct node would then lose data. So damage only bytes before
    // `newest_write_offset`.
    const uint64_t most = std::min<uint64_t>(file.newest_write_offset, file.media.size());
    return std::pair(begin, std::min(begin + kSectorBytes, most) - begin);
  };
  const auto source_at = sector(source, from.offset);
  const auto target_at = sector(target, to.offset);
  const std::string stray = source.media.substr(source_at.first, source_at.second);
  const uint64_t bytes = std::min(source_at.second, target_at.second);
  source.media.replace(source_at.first, source_at.second, source_at.second, '\0');
  target.media.replace(target_at.first, bytes, stray, 0, bytes);
  record_damage(source, source_at.first + source_at.second);
  record_damage(target, target_at.first + bytes);
  return fmt::format("the sector at offset {} of file {} ends up at offset {} of file {} instead",
                     source_at.first, source.name, target_at.first, target.name);
}

std::string SimDisk::make_unreadable(uint64_t place, std::string_view prefix) {
  const DamagePosition at = choose_damage_position(place, prefix);
  if (at.file == kNone) return {};
  File& file = files_[at.file];
  const uint64_t sector = at.offset / kSectorBytes;
  // Do not damage a sector that contains part of the file's newest write. The node would mistake
  // the damage for a write that a crash has interrupted, and would not report any damage.
  if ((sector + 1) * kSectorBytes > file.newest_write_offset) return {};
  for (const Name& entry : durable_names_) {
    if (entry.file == at.file) spoil(entry.name, at.offset);
  }
  return fmt::format("the sector at offset {} of file {} becomes unreadable", sector * kSectorBytes,
                     file.name);
}

uint32_t SimDisk::durable_slot(std::string_view name) const {
  const auto entry = std::ranges::find(durable_names_, name, &Name::name);
  CHECK(entry != durable_names_.end(), "{} is not durable", name);
  return entry->file;
}

void SimDisk::spoil(std::string_view name, uint64_t offset) {
  File& file = files_[durable_slot(name)];
  const uint64_t sector = offset / kSectorBytes;
  const auto where = std::ranges::lower_bound(file.unreadable_sectors, sector);
  if (where == file.unreadable_sectors.end() || *where != sector) {
    file.unreadable_sectors.insert(where, sector);
  }
  record_damage(file, (sector + 1) * kSectorBytes);
  was_ever_damaged_ = true;
}

void SimDisk::overwrite(std::string_view name, uint64_t offset, std::string_view bytes) {
  File& file = files_[durable_slot(name)];
  const uint64_t end = offset + bytes.size();
  CHECK(end <= file.media.size());
  if (file.damage_mask.size() < end) file.damage_mask.resize(end);
  for (uint64_t at = offset; at < end; ++at) {
    const char byte = bytes[at - offset];
    file.damage_mask[at] = static_cast<char>(file.damage_mask[at] ^ file.media[at] ^ byte);
    file.media[at] = byte;
  }
  record_damage(file, end);
  was_ever_damaged_ = true;
}

std::string SimDisk::undamaged(std::string_view name) const {
  const File& file = files_[durable_slot(name)];
  std::string bytes = file.media;
  const uint64_t end = std::min(bytes.size(), file.damage_mask.size());
  for (uint64_t at = 0; at < end; ++at) {
    bytes[at] = static_cast<char>(bytes[at] ^ file.damage_mask[at]);
  }
  return bytes;
}

void SimDisk::undo_damage(std::string_view name, uint64_t begin) {
  overwrite(name, begin, std::string_view(undamaged(name)).substr(begin));
}

void SimDisk::accept_damage(std::string_view name, uint64_t begin, uint64_t end) {
  clear_damage(files_[durable_slot(name)], begin, end);
}

void SimDisk::clear_damage(File& file, uint64_t begin, uint64_t end) {
  end = std::min<uint64_t>(end, file.damage_mask.size());
  if (begin < end) file.damage_mask.replace(begin, end - begin, end - begin, '\0');
}

bool SimDisk::is_unreadable(const File& file, uint64_t begin, uint64_t end) const {
  const auto first = std::lower_bound(file.unreadable_sectors.begin(),
                                      file.unreadable_sectors.end(), begin / kSectorBytes);
  return begin < end && first != file.unreadable_sectors.end() && *first * kSectorBytes < end;
}

void SimDisk::make_readable(File& file, uint64_t begin, uint64_t end) {
  if (file.unreadable_sectors.empty()) return;
  std::erase_if(file.unreadable_sectors, [&](uint64_t sector) {
    return sector >= begin / kSectorBytes && sector * kSectorBytes < end;
  });
}

// Removes the `count` oldest items from the file's list of unsynced writes and truncations. Call
// this when they have become durable or have been lost.
void SimDisk::drop_dirty(File& file, size_t count) {
  if (count == 0) return;
  if (count == file.dirty.size()) {
    file.dirty.clear();
    file.dirty_data.clear();
    used_bytes_ = used_bytes_ - file.size + file.media.size();
    file.size = file.media.size();
    return;
  }
  const uint64_t data_bytes = file.dirty[count].data;
  file.dirty.erase(file.dirty.begin(), file.dirty.begin() + static_cast<std::ptrdiff_t>(count));
  file.dirty_data.erase(0, data_bytes);
  for (Dirty& dirty : file.dirty) dirty.data -= data_bytes;
}

void SimDisk::detach_client() {
  client_ = nullptr;
  frozen_ = false;
  stalled_op_ids_.clear();
  free_op_ = kNone;
  for (uint32_t slot = static_cast<uint32_t>(ops_.size()); slot > 0; --slot) {
    ops_[slot - 1].id = 0;
    ops_[slot - 1].next = free_op_;
    free_op_ = slot - 1;
  }
  first_directory_op_ = kNone;
  for (NameChange& change : name_changes_) change.completed = true;
  for (File& file : files_) {
    file.first_op = kNone;
    // Killing a process does not cancel its writes: the operating system finishes them. So mark
    // them all as completed.
    for (Dirty& dirty : file.dirty) dirty.completed = true;
  }
}

std::string SimDisk::undone_names_text() const {
  std::string text;
  for (const NameChange& change : undone_names_) {
    if (!text.empty()) text += ", and ";
    text += change.call == DiskCall::kRename
                ? "the renaming of " + change.name + " to " + change.target
            : change.call == DiskCall::kCreate ? "the creation of " + change.name
                                               : "the removal of " + change.name;
  }
  return text;
}

void SimDisk::replace(std::string_view name, std::string bytes) {
  if (!media(name)) {
    names_.push_back({std::string(name), allocate_file(name)});
    durable_names_.push_back(names_.back());
  }
  File& file = files_[durable_slot(name)];
  used_bytes_ = used_bytes_ - file.size + bytes.size();
  file.size = bytes.size();
  file.damage_end = bytes.size() + 1;  // the first byte that may be missing
  file.newest_write_offset = 0;
  file.damage_mask.resize(std::min(file.damage_mask.size(), bytes.size()));
  file.unreadable_sectors.clear();
  file.cached_writes.clear();
  file.media = std::move(bytes);
  was_ever_damaged_ = true;
}

void SimDisk::lose_file(std::string_view name) {
  const auto is_lost = [&](const Name& entry) { return entry.name == name; };
  std::erase_if(names_, is_lost);
  std::erase_if(durable_names_, is_lost);
  may_have_deleted_files_ = was_ever_damaged_ = true;
  free_unreferenced_files();
}

void SimDisk::crash() {
  detach_client();
  if (content_ != nullptr) content_->lose_power(losses_);
  interrupted_sectors_.clear();
  std::vector<std::pair<const File*, uint64_t>> interrupted;
  for (File& file : files_) {
    if (!file.used) continue;
    persist_random_sectors(file, file.ordinal);
    file.cached_writes.clear();
    for (const auto& touched : touched_sectors_) {
      const uint64_t offset = touched.first * kSectorBytes;
      if (offset < file.media.size()) interrupted.emplace_back(&file, offset);
    }
  }
  undone_names_.clear();
  if (!name_changes_.empty()) {
    // Choose at random how many of the unsynced file creations, renames and removals survive the
    // crash.
    const uint64_t bits =
        host_.disk_draw(0, names_ordinal_, static_cast<uint64_t>(DiskAspect::kCrashNames), 0);
    const uint64_t survivors = scale(bits, name_changes_.size() + 1);
    for (size_t i = 0; i < survivors; ++i) change_name(name_changes_[i], durable_names_);
    losses_.names_lost += name_changes_.size() - survivors;
    undone_names_.assign(name_changes_.begin() + static_cast<ptrdiff_t>(survivors),
                         name_changes_.end());
    names_ordinal_ += name_changes_.size();
    name_changes_.clear();
    may_have_deleted_files_ = true;
  }
  names_ = durable_names_;
  for (const Name& entry : names_) {
    files_[entry.file].name = entry.name;
    files_[entry.file].key = hash_name(entry.name);
    for (const auto& [file, offset] : interrupted) {
      if (file == &files_[entry.file]) interrupted_sectors_.emplace_back(entry.name, offset);
    }
  }
  free_unreferenced_files();
}

void SimDisk::wipe() {
  detach_client();
  if (content_ != nullptr) content_->wipe();
  interrupted_sectors_.clear();
  names_.clear();
  durable_names_.clear();
  may_have_deleted_files_ = true;
  names_ordinal_ += name_changes_.size();
  name_changes_.clear();
  free_unreferenced_files();
}

SimDisk::Files SimDisk::copy() const {
  Files files;
  for (const Name& entry : durable_names_) files.emplace_back(entry.name, files_[entry.file].media);
  return files;
}

void SimDisk::restore(const Files& files) {
  wipe();
  for (const auto& [name, content] : files) {
    const uint32_t slot = allocate_file(name);
    files_[slot].media = content;
    files_[slot].size = content.size();
    // The copy may have been damaged, and nothing says where.
    if (was_ever_damaged_) record_damage(files_[slot], content.size());
    used_bytes_ += content.size();
    names_.push_back({name, slot});
  }
  durable_names_ = names_;
}

void SimDisk::lose_range(std::string_view name, uint64_t offset, uint64_t bytes) {
  const uint32_t slot = find(name);
  CHECK(slot != kNone && offset + bytes <= files_[slot].media.size());
  std::fill_n(files_[slot].media.data() + offset, bytes, '\0');
  clear_damage(files_[slot], offset, offset + bytes);
  // The simulator corrupts only data before a file's newest write. After erasing data, we no longer
  // know where that write begins. So assume that it begins at 0, which protects the whole file
  // until it is written again.
  files_[slot].newest_write_offset = 0;
}

std::optional<std::string_view> SimDisk::media(std::string_view file) const {
  for (const Name& entry : durable_names_) {
    if (entry.name == file) return std::string_view(files_[entry.file].media);
  }
  return std::nullopt;
}

uint64_t SimDisk::damage_end(std::string_view file) const {
  for (const Name& entry : durable_names_) {
    if (entry.name == file) return files_[entry.file].damage_end;
  }
  return 0;
}

std::vector<std::string> SimDisk::durable_file_names() const {
  std::vector<std::string> result;
  for (const Name& entry : durable_names_) result.push_back(entry.name);
  std::sort(result.begin(), result.end());
  return result;
}

}  // namespace tally::sim
