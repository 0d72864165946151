#include "sim/world/disk/sim_disk.h"

#include <algorithm>
#include <cstring>
#include <utility>

#include "core/check.h"
#include "core/draw.h"

namespace tally::sim {
namespace {

// The id of a disk call has two parts. The lowest 16 bits are the call's position in SimDisk::ops_.
// The other bits are a sequence number, which keeps the id unique when the position is reused.
constexpr uint64_t kSlotBits = 16;
constexpr uint64_t kSlotMask = (uint64_t{1} << kSlotBits) - 1;
// A run fails if a node has more unfinished disk calls than this. A correct node has only a few, so
// this catches runaway nodes early.
constexpr uint64_t kCallsInFlightMax = 4096;
static_assert(kCallsInFlightMax <= kSlotMask);

bool is_sync(DiskCall call) { return call == DiskCall::kSync || call == DiskCall::kSyncDirectory; }

}  // namespace

SimDisk::SimDisk(SimDiskHost& host) : host_(host) {}

void SimDisk::set_client(DiskClient* client) { client_ = client; }

// ---- Files and names ----

// Turns a file name into a seed, so that different files get different random numbers.
uint64_t SimDisk::hash_name(std::string_view name) {
  // This is FNV-1a. A library's hash function could change, and the same seed would then give a
  // different run.
  uint64_t hash = 0xcbf29ce484222325ULL;
  for (const char byte : name) {
    hash = (hash ^ static_cast<uint8_t>(byte)) * 0x100000001b3ULL;
  }
  return hash;
}

uint32_t SimDisk::find(std::string_view name) const {
  if (last_lookup_ < names_.size() && names_[last_lookup_].name == name) {
    return names_[last_lookup_].file;
  }
  for (uint32_t i = 0; i < names_.size(); ++i) {
    if (names_[i].name == name) {
      last_lookup_ = i;
      return names_[i].file;
    }
  }
  return kNone;
}

uint32_t SimDisk::allocate_file(std::string_view name) {
  uint32_t slot = 0;
  while (slot < files_.size() && files_[slot].used) ++slot;
  if (slot == files_.size()) files_.emplace_back();
  File& file = files_[slot];
  file.used = true;
  file.size = 0;
  file.name = name;
  file.key = hash_name(name);
  return slot;
}

// Frees the memory of deleted files. A file is kept as long as a disk call is using it, or as long
// as a power loss could bring it back.
void SimDisk::free_unreferenced_files() {
  if (!may_have_deleted_files_) return;
  may_have_deleted_files_ = false;
  for (uint32_t slot = 0; slot < files_.size(); ++slot) {
    File& file = files_[slot];
    if (!file.used) continue;
    const auto refers = [slot](const auto& entry) { return entry.file == slot; };
    if (std::any_of(names_.begin(), names_.end(), refers)) continue;
    if (std::any_of(durable_names_.begin(), durable_names_.end(), refers)) continue;
    if (file.first_op != kNone || std::any_of(name_changes_.begin(), name_changes_.end(), refers)) {
      // It is too early to free this deleted file, because pending operations still use it.
      // Remember that there is still something to clean up.
      may_have_deleted_files_ = true;
      continue;
    }
    used_bytes_ -= file.size;
    file.used = false;
    file.media.clear();
    file.newest_write_offset = 0;
    file.damage_end = 0;
    file.damage_mask.clear();
    file.cached_writes.clear();
    file.unreadable_sectors.clear();
    file.dirty.clear();
    file.dirty_data.clear();
  }
}

void SimDisk::change_name(const NameChange& change, std::vector<Name>& names) {
  const auto position = [&names](const std::string& name) {
    return std::find_if(names.begin(), names.end(),
                        [&name](const Name& entry) { return entry.name == name; });
  };
  if (change.call == DiskCall::kCreate) {
    names.push_back({change.name, change.file});
    return;
  }
  if (change.call == DiskCall::kRename) {
    const auto replaced = position(change.target);
    if (replaced != names.end() && replaced->file != change.file) {
      names.erase(replaced);
      may_have_deleted_files_ = true;
    }
    position(change.name)->name = change.target;
    return;
  }
  names.erase(position(change.name));
  may_have_deleted_files_ = true;
}

void SimDisk::add_name_change(DiskCall call, std::string_view name, std::string_view target,
                              uint32_t file) {
  NameChange change;
  change.call = call;
  change.name = name;
  change.target = target;
  change.file = file;
  change_name(change, names_);
  name_changes_.push_back(std::move(change));
}

// Returns how many directory changes, such as renames, would become durable if the directory were
// synced now. These are the unsynced changes that have completed. Changes that are still in
// progress do not count.
size_t SimDisk::completed_name_change_count() const {
  // Count the completed changes. They are all at the front of the list, because changes complete in
  // order.
  size_t count = 0;
  while (count < name_changes_.size() && name_changes_[count].completed) ++count;
  return count;
}

void SimDisk::make_names_durable(uint64_t covered) {
  if (covered <= names_ordinal_) return;
  const size_t count = static_cast<size_t>(covered - names_ordinal_);
  for (size_t i = 0; i < count; ++i) change_name(name_changes_[i], durable_names_);
  name_changes_.erase(name_changes_.begin(),
                      name_changes_.begin() + static_cast<std::ptrdiff_t>(count));
  names_ordinal_ = covered;
  free_unreferenced_files();
}

// ---- Blocking calls, which complete before they return ----

std::vector<std::string> SimDisk::list() {
  std::vector<std::string> result;
  for (const Name& entry : names_) result.push_back(entry.name);
  std::sort(result.begin(), result.end());
  return result;
}

std::optional<uint64_t> SimDisk::size(std::string_view file) {
  const uint32_t slot = find(file);
  if (slot == kNone) return std::nullopt;
  return files_[slot].size;
}

DiskStatus SimDisk::read(std::string_view name, uint64_t offset, size_t length, std::string& out) {
  return read_file(find(name), offset, length, out);
}

DiskStatus SimDisk::read_file(uint32_t slot, uint64_t offset, size_t length,
                              std::string& out) const {
  out.clear();
  if (slot == kNone) return DiskStatus::kNotFound;
  const File& file = files_[slot];
  if (offset >= file.size) return DiskStatus::kOk;
  const uint64_t end = offset + std::min<uint64_t>(length, file.size - offset);
  if (is_unreadable(file, offset, end)) return DiskStatus::kIoError;
  out.resize(end - offset);
  copy_overlap(file.media, 0, offset, end, out.data());
  for (const auto& [at, data] : file.cached_writes) copy_overlap(data, at, offset, end, out.data());
  for (const Dirty& dirty : file.dirty) {
    const std::string_view data(file.dirty_data.data() + dirty.data, dirty.bytes);
    copy_overlap(data, dirty.offset, offset, end, out.data());
  }
  return DiskStatus::kOk;
}

bool SimDisk::lock() {
  if (frozen_) return true;
  // Sync all files. Otherwise, a restarted node could rely on data that was never synced, and then
  // lose that data in a power failure.
  for (File& file : files_) {
    if (file.used) make_durable(file, file.ordinal);
    file.cached_writes.clear();
  }
  interrupted_sectors_.clear();
  make_names_durable(names_ordinal_ + completed_name_change_count());
  return true;
}

uint64_t SimDisk::unsynced_bytes() const {
  if (content_ != nullptr) return content_->unsynced_bytes();
  uint64_t bytes = 0;
  for (const File& file : files_) bytes += file.dirty_data.size();
  return bytes;
}

std::string SimDisk::unsynced_files_text() const {
  if (content_ != nullptr) return content_->unsynced_files_text();
  std::string text;
  for (const File& file : files_) {
    if (!file.dirty.empty()) text += (text.empty() ? "" : ", ") + file.name;
  }
  return text;
}

uint64_t SimDisk::free_bytes() { return room_bytes(); }

// ---- Asynchronous calls, whose completion is reported later ----

// Begins a call that changes the disk, such as a write or a sync. Returns false if the host has
// crashed. The caller must then skip the call.
bool SimDisk::begin_call(DiskCall call, std::string_view name, uint32_t slot, DiskStatus& status) {
  if (frozen_) return false;
  host_.disk_point(is_sync(call) ? DiskPoint::kBeforeSync : DiskPoint::kBeforeWrite, name);
  if (frozen_) return false;
  // `slot` is kNone if the file does not exist, or if the operation acts on the directory, as a
  // rename does.
  const bool has_file = slot != kNone;
  const uint64_t key = has_file ? files_[slot].key : 0;
  // Give this call a serial number. Each file counts its own calls, and calls without a file share
  // the directory's counter.
  const uint64_t ordinal = has_file ? files_[slot].ordinal++ : directory_ordinal_++;
  // Give the simulator a chance to inject an error into this disk call.
  if (faults_enabled_ && status == DiskStatus::kOk) status = host_.disk_fault(call, key, ordinal);
  if (is_sync(call) && failing_sync_ && name.starts_with(*failing_sync_) &&
      status == DiskStatus::kOk) {
    failing_sync_.reset();
    status = DiskStatus::kIoError;
  }
  if (status == DiskStatus::kIoError) ++io_error_count_;
  return true;
}

void SimDisk::start_read(std::string_view name, uint64_t offset, size_t length, std::string* out,
                         DiskToken token) {
  if (frozen_) return;
  const uint32_t slot = find(name);
  const DiskStatus status = slot == kNone ? DiskStatus::kNotFound : DiskStatus::kOk;
  if (slot == kNone) {
    ++directory_ordinal_;
  } else {
    ++files_[slot].ordinal;
  }
  Op& op = ops_[enqueue(DiskCall::kRead, slot, token, status, 0, length)];
  op.out = out;
  op.offset = offset;
}

void SimDisk::create(std::string_view name, DiskToken token) {
  host_.disk_step(StepType::kGrowth, "create", name, {});
  DiskStatus status = find(name) == kNone ? DiskStatus::kOk : DiskStatus::kExists;
  if (status == DiskStatus::kOk && is_copy_on_write_ && free_bytes() == 0) {
    status = DiskStatus::kNoSpace;
  }
  if (!begin_call(DiskCall::kCreate, name, kNone, status)) return;
  if (status == DiskStatus::kOk) {
    add_name_change(DiskCall::kCreate, name, {}, allocate_file(name));
  }
  enqueue(DiskCall::kCreate, kNone, token, status, 0);
}

void SimDisk::rename(std::string_view from, std::string_view to, DiskToken token) {
  host_.disk_step(StepType::kChange, "rename", from, to);
  const uint32_t slot = find(from);
  DiskStatus status = slot == kNone ? DiskStatus::kNotFound : DiskStatus::kOk;
  if (!begin_call(DiskCall::kRename, from, kNone, status)) return;
  if (status == DiskStatus::kOk) {
    add_name_change(DiskCall::kRename, from, to, slot);
    files_[slot].name = to;
    files_[slot].key = hash_name(to);
  }
  enqueue(DiskCall::kRename, kNone, token, status, 0);
}

void SimDisk::remove(std::string_view name, DiskToken token) {
  host_.disk_step(StepType::kChange, "remove", name, {});
  const uint32_t slot = find(name);
  DiskStatus status = slot == kNone ? DiskStatus::kNotFound : DiskStatus::kOk;
  if (!begin_call(DiskCall::kRemove, name, kNone, status)) return;
  if (status == DiskStatus::kOk) add_name_change(DiskCall::kRemove, name, {}, slot);
  enqueue(DiskCall::kRemove, kNone, token, status, 0);
}

void SimDisk::sync_directory(DiskToken token) {
  if (content_ == nullptr) host_.disk_step(StepType::kSync, "sync", {}, {});
  DiskStatus status = DiskStatus::kOk;
  if (!begin_call(DiskCall::kSyncDirectory, {}, kNone, status)) return;
  enqueue(DiskCall::kSyncDirectory, kNone, token, status,
          names_ordinal_ + completed_name_change_count());
}

void SimDisk::write(std::string_view name, uint64_t offset, std::span<const std::byte> data,
                    DiskToken token) {
  host_.disk_step(StepType::kGrowth, "write", name, {});
  const uint32_t slot = find(name);
  DiskStatus status = slot == kNone ? DiskStatus::kNotFound : DiskStatus::kOk;
  const uint64_t end = offset + data.size();
  uint64_t bytes = data.size();
  // The part of the write before this offset needs no room.
  const uint64_t owned_end =
      slot == kNone ? end : std::min(files_[slot].size, is_copy_on_write_ ? offset : UINT64_MAX);
  if (end > owned_end && end - owned_end > free_bytes()) {
    status = DiskStatus::kNoSpace;
    // A file system hands out room in whole sectors.
    const uint64_t room_end = (owned_end + free_bytes()) / kSectorBytes * kSectorBytes;
    bytes = room_end > offset ? room_end - offset : 0;
  }
  const bool full = status == DiskStatus::kNoSpace;
  if (!begin_call(DiskCall::kWrite, name, slot, status)) return;
  if (status == DiskStatus::kOk || (full && bytes > 0)) {
    File& file = files_[slot];
    file.dirty_data.append(reinterpret_cast<const char*>(data.data()), bytes);
    add_dirty(file, offset, bytes, std::max(file.size, offset + bytes), true);
  }
  enqueue(DiskCall::kWrite, slot, token, status, 0, bytes);
}

void SimDisk::truncate(std::string_view name, uint64_t size, DiskToken token) {
  host_.disk_step(StepType::kChange, "truncate", name, {});
  const uint32_t slot = find(name);
  DiskStatus status = slot == kNone ? DiskStatus::kNotFound : DiskStatus::kOk;
  if (slot != kNone && size > files_[slot].size && size - files_[slot].size > free_bytes()) {
    status = DiskStatus::kNoSpace;
  }
  if (!begin_call(DiskCall::kTruncate, name, slot, status)) return;
  if (status == DiskStatus::kOk) {
    // Treat the truncation as a write of zeros over the bytes that are cut off. These bytes must
    // read as zeros if the file is extended again later.
    File& file = files_[slot];
    const uint64_t cut_bytes = file.size > size ? file.size - size : 0;
    file.dirty_data.append(cut_bytes, '\0');
    add_dirty(file, size, cut_bytes, size, false);
  }
  enqueue(DiskCall::kTruncate, slot, token, status, 0);
}

void SimDisk::sync(std::string_view name, DiskToken token) {
  host_.disk_step(StepType::kSync, "sync", name, {});
  const uint32_t slot = find(name);
  DiskStatus status = slot == kNone ? DiskStatus::kNotFound : DiskStatus::kOk;
  if (!begin_call(DiskCall::kSync, name, slot, status)) return;
  // Work out which writes this sync will make durable: those that had completed when sync() was
  // called.
  uint64_t covered = 0;
  if (slot != kNone) {
    covered = files_[slot].ordinal;
    for (const Dirty& dirty : files_[slot].dirty) {
      if (dirty.completed) continue;
      covered = dirty.ordinal;
      break;
    }
  }
  enqueue(DiskCall::kSync, slot, token, status, covered);
}

// Records a write or truncation as unsynced, so that a simulated crash can still undo it.
// REQUIRES: the caller has just numbered this change with SimDisk::begin_call(), and appended its
// data to file.dirty_data.
void SimDisk::add_dirty(File& file, uint64_t offset, uint64_t bytes, uint64_t size_after,
                        bool is_write) {
  Dirty dirty;
  dirty.ordinal = file.ordinal - 1;
  dirty.offset = offset;
  dirty.bytes = bytes;
  dirty.data = file.dirty_data.size() - bytes;
  dirty.size_after = size_after;
  dirty.is_write = is_write;
  file.dirty.push_back(dirty);
  used_bytes_ = used_bytes_ - file.size + size_after;
  file.size = size_after;
}

// ---- Completion of asynchronous calls ----

uint32_t SimDisk::enqueue(DiskCall call, uint32_t file, DiskToken token, DiskStatus status,
                          uint64_t covered, uint64_t length) {
  uint32_t slot = free_op_;
  if (slot == kNone) {
    slot = static_cast<uint32_t>(ops_.size());
    CHECK(slot < kCallsInFlightMax, "{} disk calls in flight", slot);
    ops_.emplace_back();
  } else {
    free_op_ = ops_[slot].next;
  }
  Op& op = ops_[slot];
  op.id = ++op_count_ << kSlotBits | slot;
  op.call = call;
  op.status = status;
  op.file = file;
  op.next = kNone;
  op.token = token;
  op.ordinal = (file == kNone ? directory_ordinal_ : files_[file].ordinal) - 1;
  op.covered = covered;
  op.length = length;

  uint32_t& first = file == kNone ? first_directory_op_ : files_[file].first_op;
  uint32_t& last = file == kNone ? last_directory_op_ : files_[file].last_op;
  if (first == kNone) {
    first = slot;
    last = slot;
    schedule(slot);
  } else {
    ops_[last].next = slot;
    last = slot;
  }
  return slot;
}

// Chooses a random latency for the call ops_[slot], and schedules its completion. Calls on the same
// file complete one after the other, so this function is called only when all earlier calls on the
// file have completed.
void SimDisk::schedule(uint32_t slot) {
  const Op& op = ops_[slot];
  const bool sync = is_sync(op.call);
  const Duration least = sync ? latency_.sync_min : latency_.write_min;
  const Duration most = sync ? latency_.sync_max : latency_.write_max;
  int64_t delay_ns = least.count();
  if (most > least) {
    const uint64_t key = op.file == kNone ? 0 : files_[op.file].key;
    const uint64_t bits =
        host_.disk_draw(key, op.ordinal, static_cast<uint64_t>(DiskAspect::kLatency), 0);
    delay_ns +=
        static_cast<int64_t>(scale(bits, static_cast<uint64_t>((most - least).count()) + 1));
  }
  if (latency_.bytes_per_ms > 0 && op.file != kNone) {
    const uint64_t bytes = std::min(op.length, files_[op.file].size);
    delay_ns += static_cast<int64_t>(bytes * 1'000'000 / latency_.bytes_per_ms);
  }
  host_.disk_schedule(op.id, Duration(delay_ns * slowdown_));
}

void SimDisk::set_stalled(bool stalled) {
  stalled_ = stalled;
  if (stalled) return;
  for (const uint64_t op_id : std::exchange(stalled_op_ids_, {})) {
    host_.disk_schedule(op_id, Duration(0));
  }
}

std::string SimDisk::completion_text(uint64_t op_id) const {
  constexpr const char* kVerbs[] = {"written to", "truncated", "synced", "created",
                                    "renamed",    "removed",   "synced", "read"};
  static_assert(std::size(kVerbs) == static_cast<size_t>(DiskCall::kRead) + 1);
  const auto slot = static_cast<uint32_t>(op_id & kSlotMask);
  if (slot >= ops_.size() || ops_[slot].id != op_id) return "a disk call completed";
  const Op& op = ops_[slot];
  if (op.status != DiskStatus::kOk) return "a disk call has failed";
  const std::string_view name = op.file != kNone ? std::string_view(files_[op.file].name)
                                : op.call == DiskCall::kSyncDirectory
                                    ? std::string_view("the directory")
                                    : name_changes_[completed_name_change_count()].name;
  return fmt::format("its disk has {} {}", kVerbs[static_cast<size_t>(op.call)], name);
}

void SimDisk::complete(uint64_t op_id) {
  const uint32_t slot = static_cast<uint32_t>(op_id & kSlotMask);
  if (frozen_ || slot >= ops_.size() || ops_[slot].id != op_id) return;
  if (stalled_) {
    stalled_op_ids_.push_back(op_id);
    return;
  }
  const Op op = ops_[slot];
  ops_[slot].id = 0;
  ops_[slot].next = free_op_;
  free_op_ = slot;
  uint32_t& first = op.file == kNone ? first_directory_op_ : files_[op.file].first_op;
  first = op.next;
  if (first != kNone) schedule(first);

  if (op.call == DiskCall::kRead) {
    DiskStatus status = op.status;
    if (status == DiskStatus::kOk) status = read_file(op.file, op.offset, op.length, *op.out);
    if (client_ != nullptr) client_->on_disk_done(op.token, status);
    return;
  }
  if (op.file != kNone) {
    File& file = files_[op.file];
    if (op.call == DiskCall::kSync) {
      op.status == DiskStatus::kOk ? make_durable(file, op.covered) : fail_sync(file, op.covered);
    } else {
      const auto dirty = std::ranges::lower_bound(file.dirty, op.ordinal, {}, &Dirty::ordinal);
      if (dirty != file.dirty.end() && dirty->ordinal == op.ordinal) dirty->completed = true;
    }
  } else if (op.status == DiskStatus::kOk) {
    if (op.call == DiskCall::kSyncDirectory) {
      make_names_durable(op.covered);
    } else {
      // A create, rename or remove has finished. These calls finish in order, so mark the oldest
      // unfinished one as completed.
      name_changes_[completed_name_change_count()].completed = true;
    }
  }

  if (content_ != nullptr) content_->on_synced(op.status);
  const std::string_view name = op.file == kNone ? std::string_view{} : files_[op.file].name;
  host_.disk_point(is_sync(op.call) ? DiskPoint::kAfterSync : DiskPoint::kAfterWrite, name);
  if (frozen_ || client_ == nullptr) return;
  client_->on_disk_done(op.token, op.status);
}

}  // namespace tally::sim
