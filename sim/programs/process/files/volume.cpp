#include "sim/programs/process/files/volume.h"

#include <algorithm>

#include "core/check.h"
#include "sim/programs/process/files/file_layer.h"
#include "sim/programs/process/tracer/processor.h"

namespace tally::sim::os {
namespace {

constexpr int64_t kJournalDelayNs = 5 * kSecondNs;
constexpr int64_t kDataDelayNs = 35 * kSecondNs;

// Returns the number of bytes.
uint64_t make_durable(Stored& file, uint64_t last_ordinal) {
  uint64_t bytes = 0;
  auto change = file.unsynced.begin();
  for (; change != file.unsynced.end() && change->ordinal <= last_ordinal; ++change) {
    file.durable.write(change->offset, change->bytes);
    file.durable.resize(change->size_after);
    bytes += change->bytes.size();
  }
  file.unsynced.erase(file.unsynced.begin(), change);
  return bytes;
}

// The same for the pages of `scope` alone. Unless `leaves_holes`, a file grows only over data.
uint64_t make_durable(Stored& file, uint64_t last_ordinal, SyncScope scope, bool leaves_holes) {
  if (scope.end == UINT64_MAX) return make_durable(file, last_ordinal);
  // Linux is free to save more, and no write may overtake a truncation.
  uint64_t resize_ordinal = 0;
  uint64_t size = 0;
  for (const Stored::Change& change : file.unsynced) {
    if (change.ordinal > last_ordinal) break;
    if (change.is_resize) resize_ordinal = change.ordinal;
    size = change.size_after;
  }
  uint64_t bytes = make_durable(file, resize_ordinal);
  const uint64_t end = std::min(scope.end + -scope.end % kPageBytes, size);
  uint64_t begin = leaves_holes ? scope.begin : std::min(scope.begin, file.durable.size);
  begin -= begin % kPageBytes;
  if (end > file.durable.size) file.durable.resize(end);
  for (Stored::Change& change : std::exchange(file.unsynced, {})) {
    if (change.ordinal > last_ordinal || begin >= end) {
      file.unsynced.push_back(std::move(change));
      continue;
    }
    const std::string all = std::exchange(change.bytes, {});
    const uint64_t offset = change.offset;
    const uint64_t first = std::clamp(begin, offset, offset + all.size()) - offset;
    const uint64_t last = std::clamp(end, offset, offset + all.size()) - offset;
    file.durable.write(offset + first, std::string_view(all).substr(first, last - first));
    bytes += last - first;
    change.size_after = std::max(change.size_after, file.durable.size);
    if (first > 0) file.unsynced.emplace_back(change).bytes = all.substr(0, first);
    if (last == all.size() && (!all.empty() || change.size_after == file.durable.size)) continue;
    change.offset += last;
    file.unsynced.emplace_back(change).bytes = all.substr(last);
  }
  return bytes;
}

void fill_cache(const Inode& file, const SparseBytes& content) {
  must(file.data->resize(0), "empty a file");
  for (const auto& [at, page] : content.pages) file.data->write(at, page);
  must(file.data->resize(file.size), "resize a file");
}

// Calls `use(offset, piece)` for the parts of `bytes` between multiples of `unit`.
template <class Use>
void for_each_piece(uint64_t offset, std::string_view bytes, uint64_t unit, Use use) {
  while (!bytes.empty()) {
    const std::string_view piece = bytes.substr(0, unit - offset % unit);
    use(offset, piece);
    offset += piece.size();
    bytes.remove_prefix(piece.size());
  }
}

}  // namespace

void SparseBytes::write(uint64_t offset, std::string_view bytes) {
  for_each_piece(offset, bytes, kPageBytes, [&](uint64_t at, std::string_view piece) {
    std::string& page = pages.try_emplace(at - at % kPageBytes, kPageBytes, '\0').first->second;
    page.replace(at % kPageBytes, piece.size(), piece);
    size = std::max(size, at + piece.size());
  });
}

void SparseBytes::resize(uint64_t new_size) {
  if (new_size < size) {
    write(new_size, std::string(-new_size % kPageBytes, '\0'));
    pages.erase(pages.lower_bound(new_size), pages.end());
  }
  size = new_size;
}

Volume::Volume(FileLayer& kernel)
    : kernel_(kernel), disk_(kernel.options.disk), is_harsh_(kernel.options.has_harsh_disk) {
  if (disk_) disk_->set_content(this);
}

Volume::~Volume() {
  if (disk_) disk_->set_content(nullptr);
}

std::vector<InodePtr> Volume::files() const {
  std::vector<InodePtr> all;
  for (const auto& entry : files_) {
    if (InodePtr file = entry.second.lock()) all.push_back(std::move(file));
  }
  return all;
}

// ---- Changes

void Volume::begin_change(const Inode& inode) {
  require(!inode.is_read_only(), EROFS);
  if (!holds(inode) || is_preparing_) return;
  require(disk_->pass_point(DiskPoint::kBeforeWrite, inode.name), EIO);
}

void Volume::end_change(const Inode& inode) {
  if (!is_preparing_) disk_->pass_point(DiskPoint::kAfterWrite, inode.name);
}

void Volume::add_change(const InodePtr& file, uint64_t offset, std::string_view bytes,
                        bool is_resize) {
  CHECK(file->is_regular() && (bytes.empty() || offset + bytes.size() <= file->size));
  files_.try_emplace(file->number, file);
  Stored& stored = file->stored;
  stored.unsynced.push_back(
      {++ordinal_, kernel_.now_ns(), offset, std::string(bytes), file->size, is_resize});
  if (!stored.recorded) return;
  stored.recorded->write(offset, bytes);
  stored.recorded->resize(file->size);
}

void Volume::record_write(const InodePtr& file, uint64_t offset, std::string_view bytes) {
  if (!holds(*file)) return;
  if (file->stored.has_failed_sync) {
    // Linux writes whole pages, and so makes up for what was lost in them.
    const uint64_t begin = offset - offset % kPageBytes;
    const uint64_t end = offset + bytes.size();
    add_change(file, begin, file->data->read(begin, end + -end % kPageBytes - begin), false);
  } else {
    add_change(file, offset, bytes, false);
  }
  end_change(*file);
}

void Volume::record_resize(const InodePtr& file) {
  if (!holds(*file)) return;
  add_change(file, 0, {}, true);
  file->stored.last_journal_ordinal = ordinal_;
  journal_.push_back({ordinal_, kernel_.now_ns(), {}, {}, nullptr});
  end_change(*file);
}

void Volume::record_close(const InodePtr& file) {
  if (!std::exchange(file->stored.was_emptied, false) || !holds(*file) || is_harsh_) return;
  journal_.push_back({++ordinal_, kernel_.now_ns(), {}, {}, file});
}

void Volume::record_names(std::vector<NameChange> changes, std::string text, InodePtr replacement) {
  const InodePtr directory = changes.front().directory;
  if (!holds(*directory)) return;
  if (replacement) find_mapped_writes(replacement);
  ++ordinal_;
  for (const NameChange& change : changes) {
    if (change.inode) change.inode->stored.last_journal_ordinal = ordinal_;
  }
  journal_.push_back({ordinal_, kernel_.now_ns(), std::move(changes), std::move(text),
                      is_harsh_ ? nullptr : std::move(replacement)});
  end_change(*directory);
}

void Volume::watch_mapping(const InodePtr& file) {
  if (!holds(*file) || file->stored.recorded) return;
  has_had_mapping_ = true;
  SparseBytes& recorded = file->stored.recorded.emplace();
  for_each_page(*file->data, [&](uint64_t at, std::string_view page) { recorded.write(at, page); });
}

void Volume::find_mapped_writes(const InodePtr& file) {
  if (!file->stored.recorded) return;
  auto& known = file->stored.recorded->pages;
  for_each_page(*file->data, [&](uint64_t at, std::string_view page) {
    static const std::string kZeros(kPageBytes, '\0');
    const auto found = known.find(at);
    const std::string& old = found == known.end() ? kZeros : found->second;
    if (old.starts_with(page)) return;
    size_t begin = 0;
    size_t end = page.size();
    while (page[begin] == old[begin]) ++begin;
    while (page[end - 1] == old[end - 1]) --end;
    file->blocks.add(at, at + 1);
    file->note_write(kernel_.wall_ns());
    add_change(file, at + begin, page.substr(begin, end - begin), false);
  });
}

// ---- Syncs

void Volume::commit_journal(uint64_t last_ordinal) {
  CHECK(last_ordinal <= ordinal_);
  committed_ordinal_ = std::max(committed_ordinal_, last_ordinal);
  for (; !journal_.empty() && journal_.front().ordinal <= last_ordinal; journal_.pop_front()) {
    const JournalEntry& entry = journal_.front();
    if (entry.flushed) make_durable(entry.flushed->stored, entry.ordinal);
    for (const auto& [directory, name, inode] : entry.changes) {
      directory->stored.durable_entries.erase(name);
      if (inode) directory->stored.durable_entries[name] = inode;
    }
  }
}

Volume::SyncResult Volume::begin_sync(const InodePtr& inode, SyncScope scope) {
  if (inode) kernel_.files.note_sync(*inode);
  if (inode ? !holds(*inode) : !disk_) return std::make_shared<std::optional<int>>(0);
  kernel_.before_change(StepType::kSync, "sync",
                        inode ? *inode : *kernel_.files.volumes().begin()->second);
  std::vector<InodePtr> synced = inode ? std::vector{inode} : files();
  for (const InodePtr& file : synced) find_mapped_writes(file);
  uint64_t journal_ordinal = ordinal_;
  if (inode && inode->is_regular()) {
    // A new length, a new block or a new time goes into the journal now, behind all that is there.
    const Stored& stored = inode->stored;
    const bool changes_inode = std::ranges::any_of(stored.unsynced, [&](const auto& change) {
      const uint64_t last = change.offset + change.bytes.size() - 1;
      return !scope.is_data_only || change.size_after != stored.durable.size ||
             !stored.durable.pages.contains(last - last % kPageBytes);
    });
    if (!changes_inode) journal_ordinal = stored.last_journal_ordinal;
    if (is_harsh_) journal_ordinal = 0;
  }
  auto result = std::make_shared<std::optional<int>>();
  syncs_.push_back({std::move(synced), ordinal_, journal_ordinal, result, scope});
  disk_->sync_directory(0);
  return result;
}

void Volume::on_synced(DiskStatus status) {
  CHECK(!syncs_.empty());
  const Sync sync = std::move(syncs_.front());
  syncs_.pop_front();
  CHECK(!sync.result->has_value());
  *sync.result = status == DiskStatus::kOk ? 0 : -EIO;
  if (status == DiskStatus::kOk) {
    uint64_t bytes = 0;
    for (const InodePtr& file : sync.files) {
      note_saved(file, sync.data_ordinal);
      bytes += make_durable(file->stored, sync.data_ordinal, sync.scope, is_harsh_);
    }
    kernel_.observer().on_synced(bytes);
    return commit_journal(sync.journal_ordinal);
  }
  has_failed_sync_ = true;
  for (const InodePtr& file : sync.files) {
    uint64_t lost_bytes = 0;
    std::erase_if(file->stored.unsynced, [&](const Stored::Change& change) {
      if (change.is_resize || change.ordinal > sync.data_ordinal) return false;
      lost_bytes += change.bytes.size();
      return true;
    });
    if (lost_bytes == 0 && sync.files.size() > 1) continue;
    file->stored.has_failed_sync = file->stored.has_unseen_error = true;
    ++file->stored.error_count;
    kernel_.remark(fmt::format("the sync of {} fails: {} bytes will never reach the disk",
                               file->path(), lost_bytes));
    // A direct write leaves no copy in the cache, and Linux is free to drop the other pages.
    if (file->stored.was_written_directly) drop_clean_pages(file);
  }
}

void Volume::drop_clean_pages(const InodePtr& file) {
  if (!file->stored.has_failed_sync || !file->is_regular()) return;
  find_mapped_writes(file);
  Stored copy = file->stored;
  make_durable(copy, ordinal_);
  fill_cache(*file, copy.durable);
  if (copy.recorded) file->stored.recorded = copy.durable;
}

void Volume::forget_syncs() {
  syncs_.clear();
  if (disk_) disk_->detach_client();
}

void Volume::write_back() {
  const int64_t now_ns = kernel_.now_ns();
  if (now_ns < next_write_back_ns_) return;
  next_write_back_ns_ = now_ns + kSecondNs;
  std::erase_if(files_, [](const auto& entry) { return entry.second.expired(); });
  while (!journal_.empty() && journal_.front().at_ns + kJournalDelayNs < now_ns) {
    commit_journal(journal_.front().ordinal);
  }
  for (const InodePtr& file : files()) {
    // As in Linux, the age of a file's oldest change counts for all of them.
    const auto& unsynced = file->stored.unsynced;
    if (!unsynced.empty() && unsynced.front().at_ns + kDataDelayNs > now_ns) continue;
    const bool is_due = !unsynced.empty();
    find_mapped_writes(file);
    if (!is_due) continue;
    make_durable(file->stored, ordinal_);
    commit_journal(ordinal_);
  }
  const auto is_saved = [](const InodePtr& file) { return file->stored.unsynced.empty(); };
  if (journal_.empty() && std::ranges::all_of(files(), is_saved)) {
    clean_call_count_ = kernel_.call_count;
  }
}

int64_t Volume::next_write_back_ns() const {
  return !disk_ || clean_call_count_ == kernel_.call_count ? kForeverNs : next_write_back_ns_;
}

void Volume::prepare(const std::function<void()>& fill) {
  is_preparing_ = true;
  fill();
  is_preparing_ = false;
  sync_at_once();
}

void Volume::sync_at_once() {
  for (const InodePtr& file : files()) {
    find_mapped_writes(file);
    make_durable(file->stored, ordinal_);
  }
  commit_journal(ordinal_);
}

// ---- Damage

void Volume::overwrite(const InodePtr& file, uint64_t offset, std::string_view bytes) {
  find_mapped_writes(file);
  file->data->write(offset, bytes);
  add_change(file, offset, bytes, false);
  make_durable(file->stored, ordinal_);
}

void Volume::cut(const InodePtr& file, uint64_t size) {
  find_mapped_writes(file);
  file->size = size;
  file->blocks.cut(size);
  must(file->data->resize(size), "cut a file");
  add_change(file, 0, {}, true);
  make_durable(file->stored, ordinal_);
}

// ---- Sizes

uint64_t Volume::free_bytes(const Inode& inode) const {
  if (!holds(inode) || is_preparing_) return kBytes - std::min(kBytes, inode.blocks.bytes());
  return std::min(disk_->free_bytes(), kBytes - std::min(kBytes, used_bytes()));
}

bool Volume::copies_on_write(const Inode& inode) const {
  return holds(inode) && !is_preparing_ && disk_->is_copy_on_write();
}

uint64_t Volume::used_bytes() const {
  uint64_t sum = 0;
  for (const InodePtr& file : files()) {
    if (file->link_count > 0 || file->open_count > 0) sum += file->blocks.bytes();
  }
  return sum;
}

uint64_t Volume::unsynced_bytes() const {
  uint64_t sum = 0;
  for (const InodePtr& file : files()) {
    for (const Stored::Change& change : file->stored.unsynced) sum += change.bytes.size();
  }
  return sum;
}

std::string Volume::unsynced_files_text() const {
  std::string text;
  for (const InodePtr& file : files()) {
    if (file->stored.unsynced.empty() || file->link_count == 0) continue;
    text += (text.empty() ? "" : ", ") + file->path();
  }
  return text;
}

// ---- Power loss

uint64_t Volume::draw_up_to(uint64_t most, uint64_t aspect, uint64_t key) const {
  return scale(draw(kernel_.draw(Stream::kPowerLoss, power_loss_count_), aspect, key), most + 1);
}

void Volume::lose_power(DiskLosses& losses) {
  CHECK(!is_preparing_);
  kernel_.end_all_processes();
  syncs_.clear();
  ++power_loss_count_;
  for (const InodePtr& file : files()) {
    find_mapped_writes(file);
    file->stored.recorded.reset();
    file->stored.has_unseen_error = false;
    file->link_count = 0;
  }
  // Most often, Linux has not begun to write anything.
  const std::optional<bool> keeps_names = std::exchange(next_keeps_names_, std::nullopt);
  const uint64_t kind = !keeps_names ? draw_up_to(3, 0) : *keeps_names ? 3 : 0;
  const bool loses_all = kind < 2 || keeps_names.has_value();
  if (kind == 2) commit_journal(committed_ordinal_ + draw_up_to(ordinal_ - committed_ordinal_, 1));
  if (kind == 3) commit_journal(ordinal_);
  for (const JournalEntry& entry : std::exchange(journal_, {})) {
    if (entry.changes.empty()) continue;
    ++losses.names_lost;
    std::vector<std::string> paths;
    for (const NameChange& change : entry.changes) {
      paths.push_back(change.directory->path() + "/" + change.name);
    }
    kernel_.observer().on_lost(paths, "the power loss undoes " + entry.text);
  }
  for (const auto& [path, top] : kernel_.files.volumes()) restore_directory(top);
  for (const InodePtr& file : files()) {
    Stored& stored = file->stored;
    if (!std::exchange(stored.has_failed_sync, false) && stored.unsynced.empty()) continue;
    lose_changes(*file, loses_all, losses);
    if (stored.durable.size < file->size) file->blocks.cut(stored.durable.size);
    CHECK(stored.unsynced.empty());
    file->size = stored.durable.size;
    for (const auto& page : stored.durable.pages) file->blocks.add(page.first, page.first + 1);
    fill_cache(*file, stored.durable);
  }
  committed_ordinal_ = ordinal_;
  // A policy: a machine takes 10 to 100 seconds from its boot to the start of its programs.
  kernel_.power_on(10 + static_cast<int64_t>(draw_up_to(90, 2)));
  next_write_back_ns_ = 0;
  kernel_.files.boot();
}

void Volume::restore_directory(const InodePtr& directory) {
  directory->entries = directory->stored.durable_entries;
  for (const auto& [name, inode] : directory->entries) {
    inode->parent = directory;
    inode->name = name;
    inode->link_count = files_.contains(inode->number) ? inode->link_count + 1 : 1;
    if (inode->is_directory()) restore_directory(inode);
  }
}

// REQUIRES: it has been decided how much of the journal survives.
void Volume::lose_changes(Inode& file, bool loses_all, DiskLosses& losses) {
  const std::vector<Stored::Change> changes = std::exchange(file.stored.unsynced, {});
  SparseBytes& durable = file.stored.durable;
  const uint64_t key = hash_bytes(file.path());
  const auto draw_between = [&](uint64_t least, uint64_t most, uint64_t aspect) {
    return loses_all ? least : least + draw_up_to(most - least, key, aspect);
  };

  // The file gets the length that it had after `kept` changes. Lengths are in the journal.
  size_t kept_min = 0;
  size_t kept_max = 0;
  for (; kept_max < changes.size(); ++kept_max) {
    if (!is_harsh_ && changes[kept_max].ordinal > committed_ordinal_) break;
    if (!is_harsh_ && changes[kept_max].is_resize) kept_min = kept_max + 1;
  }
  size_t kept = draw_between(kept_min, kept_max, 1);
  uint64_t size = kept == 0 ? durable.size : changes[kept - 1].size_after;
  if (kept < kept_max && !changes[kept].is_resize) {
    const uint64_t pages =
        draw_between(size / kPageBytes, changes[kept].size_after / kPageBytes, 2);
    if (pages * kPageBytes > size) {
      size = pages * kPageBytes;
      ++kept;
    }
  }
  // No write overtakes a truncation that is lost.
  size_t possible = kept;
  while (possible < changes.size() && !changes[possible].is_resize) ++possible;
  // From here on, only writes have made the file longer.
  uint64_t grown_from = durable.size;
  for (size_t i = 0; i < kept; ++i) {
    if (changes[i].is_resize) grown_from = changes[i].size_after;
  }

  uint64_t lost_bytes = 0;
  std::string first_lost;
  for (size_t i = 0; i < changes.size(); ++i) {
    const Stored::Change& change = changes[i];
    if (change.is_resize && i < kept) durable.resize(change.size_after);
    uint64_t lost = 0;
    for_each_piece(change.offset, change.bytes, kSectorBytes, [&](uint64_t at, auto piece) {
      const uint64_t sector_end = at - at % kSectorBytes + kSectorBytes;
      const bool is_ordered = !is_harsh_ && size > grown_from && sector_end > grown_from;
      const bool survives = i < draw_between(is_ordered ? kept : kept_min, possible, sector_end);
      if (survives) durable.write(at, piece);
      if (survives && (at + piece.size() <= size || i + 1 < kept)) return;
      lost += piece.size();
      if (!first_lost.empty()) return;
      first_lost =
          fmt::format("offset {}: {}", at, excerpt(change.bytes.substr(at - change.offset)));
    });
    lost_bytes += lost;
    if (lost > 0) ++(lost == change.bytes.size() ? losses.writes_lost : losses.writes_torn);
  }
  durable.resize(size);
  if (lost_bytes > 0) {
    kernel_.observer().on_lost(
        {file.path()}, fmt::format("the power loss takes {} unsynced bytes of {}, beginning at {}",
                                   lost_bytes, file.path(), first_lost));
  }
  // A block that is already on the disk needs no allocation, so its new length waits for no data.
  if (!is_harsh_ && kept < kept_max && draw_up_to(1, key, 3) == 0) {
    durable.resize(std::min(size + -size % kPageBytes, changes[kept_max - 1].size_after));
  }
  if (durable.size > size) {
    kernel_.observer().on_lost(
        {file.path()},
        fmt::format("the power loss leaves {} zeros at the end of {}, from offset {}",
                    durable.size - size, file.path(), size));
  } else if (size != file.size && size + lost_bytes != file.size) {
    kernel_.observer().on_lost({file.path()},
                               fmt::format("the power loss leaves {} with {} bytes instead of {}",
                                           file.path(), size, file.size));
  }
}

void Volume::wipe() {
  kernel_.end_all_processes();
  syncs_.clear();
  journal_.clear();
  kernel_.files.format_disk();
}

}  // namespace tally::sim::os
