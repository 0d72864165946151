// SimDisk simulates the data directory of one node. The directory survives crashes of the node.
//
// For each file, the disk stores its durable content (the "media") and an ordered list of the
// writes that are not synced yet. When the host crashes, random numbers derived from the seed
// decide which of these writes reached the media. SimDisk gives exactly the guarantees of
// core/env.h, and no others:
//
// - A sync makes a write durable if the write had completed before the sync was issued. Writes that
//   were still in flight at that time, or were issued later, are not covered.
// - In the same way, sync_directory makes the creation, renaming or removal of a file durable if
//   that change had completed before.
// - Calls on one file complete in the order in which they were made, and so do calls on the
//   directory. Calls on different files may complete in any order.
//
// What happens in a crash:
//
// - For each sector that unsynced calls have changed, a random number decides how many of these
//   calls reached the media: none, the first, the first two, and so on up to all. Each sector gets
//   its own random number, so a write can survive in one sector and be lost in the next.
// - Each file gets, at random, one of the sizes that it has had since its last sync. Everything
//   beyond that size is cut off. Ranges that were never written read as zeros.
// - Of the unsynced creations, renamings and removals of files, a random number of the first ones
//   survives, as in a file system with a journal.
// - A call that was still in flight counts as not synced.
//
// SimDisk can simulate the following faults. Each happens only when the simulator asks for it.
//
// - Latency, and a factor that slows the disk down. If the minimum and maximum latency are equal,
//   no random number is used.
// - A stall (set_stalled): no call completes until the stall ends. No call is lost.
// - Lost and torn writes in a crash, as described above. A sector is never torn, and data that a
//   completed sync covers is never lost.
// - A killed process (detach_client): the node is gone, but its unsynced writes survive in the page
//   cache.
// - Any failing call, if the host requests it (disk_fault). A failed write writes nothing.
// - A failed sync (fail_next_sync): as in a crash, random numbers decide which of the writes reach
//   the media, and all others are lost. The next sync succeeds, but does not restore the lost
//   writes. Other files are not affected. As on Linux, the page cache keeps the lost bytes as if
//   they were clean, so reads return them until lock() or a power loss drops the cache.
// - A full disk (set_capacity): a write that extends a file writes as much as fits, and then fails.
//   Overwriting, syncing and renaming still work, but see set_copy_on_write().
// - Damage to stored data: a flipped bit (rot), a write that went to the wrong sector (misdirect),
//   or an unreadable sector (spoil). The damage is noticed only when the data is read. An
//   unreadable sector becomes readable when it is written and synced again.
// - A new, empty disk (wipe).
//
// These three never affect the newest write of a file, or anything behind it, because few systems
// can tell damage there from a torn write. Tally can, and gets overwrite() and spoil() instead.
//
// SimDisk never changes a sector that was not written, and never reorders calls on one file. It
// uses random numbers only for latency, crashes and failed syncs. The position of damage is given
// in the fault plan (Fault::place).
//
// SimDisk is optimized for speed: the media of each file are one string, and once the buffers have
// grown, writes and syncs allocate no memory.
#pragma once

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "core/env.h"
#include "sim/world/steps/step.h"

namespace tally::sim {

inline constexpr uint64_t kSectorBytes = 512;

// The simulator can crash the host just before or just after a write or a sync. Creating,
// truncating, renaming and removing a file count as writes, and syncing the directory counts as a
// sync. Reads never trigger a crash.
enum class DiskPoint : uint8_t {
  // The node has called write(), but nothing has been written yet.
  kBeforeWrite,
  // The write has completed, but the node has not been told yet.
  kAfterWrite,
  // The node has called sync(), but nothing has been synced yet.
  kBeforeSync,
  // The data is durable, but the node has not been told yet.
  kAfterSync,
};

// Counts what was lost in crashes and failed syncs. For statistics only.
struct DiskLosses {
  // Writes of which nothing became durable.
  uint64_t writes_lost = 0;
  // Writes of which some sectors became durable and others did not.
  uint64_t writes_torn = 0;
  // How many times the creation, renaming or removal of a file was lost because it was not yet
  // durable.
  uint64_t names_lost = 0;
};

enum class DiskCall : uint8_t {
  kWrite,
  kTruncate,
  kSync,
  kCreate,
  kRename,
  kRemove,
  kSyncDirectory,
  kRead,
};

// The kinds of random choices that the simulated disk makes (see SimDiskHost::disk_draw()).
enum class DiskAspect : uint8_t {
  // How long a disk call takes. This is chosen at random for each call.
  kLatency,
  // How many of a sector's unsynced writes survive a crash. This is chosen at random for each
  // sector and each crash. For example, of two writes since the last sync, the sector may keep
  // none, the first, or both.
  kCrashSector,
  // The choice of a file's size after a crash.
  kCrashSize,
  // The random choice of how many unsynced directory changes survive a crash. For example, if a
  // file was created and then renamed, the crash may undo nothing, the rename, or both.
  kCrashNames,
};

// SimDisk has no clock and no random generator of its own. It gets these services through this
// interface, and also reports its writes and syncs here. In the simulator, the class Host
// implements it.
class SimDiskHost {
 public:
  virtual ~SimDiskHost() = default;
  // Asks the host to call SimDisk::complete(op_id) after `delay` of virtual time.
  virtual void disk_schedule(uint64_t op_id, Duration delay) = 0;
  // Returns 64 random bits for a decision of the simulated disk, such as how long a write takes.
  // The same host, seed and arguments always give the same bits.
  // - `file_key`: a hash of the file's name, or 0 for the directory.
  // - `ordinal`: the serial number of the disk call, or of the change to the directory.
  // - `aspect`: which property is being decided (a DiskAspect).
  // - `key`: the sector that the decision is about, or 0.
  virtual uint64_t disk_draw(uint64_t file_key, uint64_t ordinal, uint64_t aspect,
                             uint64_t key) = 0;
  // Called just before and after each write or sync. The host can simulate a crash here by calling
  // SimDisk::freeze(). `file` may be empty for directory operations.
  virtual void disk_point(DiskPoint point, std::string_view file) = 0;
  // Called first in each call that changes the disk, with the arguments of disk_step_name().
  virtual void disk_step(StepType /*type*/, std::string_view /*verb*/, std::string_view /*file*/,
                         std::string_view /*new_name*/) {}
  // Called for each write that a sync has just made durable, oldest first. Not called for unsynced
  // writes that survive a crash by luck.
  virtual void disk_synced(std::string_view file, uint64_t offset, std::string_view bytes) = 0;
  // Asks the host whether a disk call should fail. Returns the error that the call should report,
  // or kOk to let it succeed. SimDisk asks only after set_faults_enabled(true).
  virtual DiskStatus disk_fault(DiskCall call, uint64_t file_key, uint64_t ordinal) {
    static_cast<void>(call), static_cast<void>(file_key), static_cast<void>(ordinal);
    return DiskStatus::kOk;
  }
};

// The minimum and maximum latency of disk calls. The latency of each call is random within this
// range.
struct SimDiskLatency {
  // The latency of writes and reads, and of creating, truncating, renaming and removing files.
  Duration write_min{0};
  Duration write_max{0};
  // The latency of sync and sync_directory.
  Duration sync_min{0};
  Duration sync_max{0};
  // A write or read also takes the time of its bytes. 0: they take none.
  uint64_t bytes_per_ms = 0;
};

// A file system that keeps its data by itself, and takes only delays and faults from a SimDisk. It
// calls SimDisk::sync_directory() for each of its syncs.
class DiskContent {
 public:
  virtual ~DiskContent() = default;
  virtual uint64_t used_bytes() const = 0;
  virtual uint64_t unsynced_bytes() const = 0;
  virtual std::string unsynced_files_text() const = 0;
  // The oldest sync has completed. Comes before the crash point kAfterSync.
  virtual void on_synced(DiskStatus status) = 0;
  virtual void lose_power(DiskLosses& losses) = 0;
  virtual void wipe() = 0;
};

class SimDisk final : public Disk {
 public:
  // `host` must outlive the disk.
  explicit SimDisk(SimDiskHost& host);

  // ---- The interface for the node: these functions implement the class Disk.

  void set_client(DiskClient* client) override;
  std::vector<std::string> list() override;
  std::optional<uint64_t> size(std::string_view file) override;
  DiskStatus read(std::string_view file, uint64_t offset, size_t length, std::string& out) override;
  // Always succeeds. Like the real disk's lock(), it also syncs all files and drops the page cache,
  // because a restarted node must not rely on data that is not durable.
  bool lock() override;
  void start_read(std::string_view file, uint64_t offset, size_t length, std::string* out,
                  DiskToken token) override;
  void create(std::string_view file, DiskToken token) override;
  void write(std::string_view file, uint64_t offset, std::span<const std::byte> data,
             DiskToken token) override;
  void truncate(std::string_view file, uint64_t size, DiskToken token) override;
  void sync(std::string_view file, DiskToken token) override;
  void rename(std::string_view from, std::string_view to, DiskToken token) override;
  void remove(std::string_view file, DiskToken token) override;
  void sync_directory(DiskToken token) override;
  uint64_t free_bytes() override;

  // ---- The interface for the simulator.

  // From now on, the disk holds `content` instead of files of its own. Null undoes this.
  void set_content(DiskContent* content) { content_ = content; }
  // Lets the host crash at a write of the content. Returns false if it has.
  bool pass_point(DiskPoint point, std::string_view file) {
    if (!frozen_) host_.disk_point(point, file);
    return !frozen_;
  }
  void set_latency(const SimDiskLatency& latency) { latency_ = latency; }
  // Makes every call take `factor` times as long from now on.
  // REQUIRES: factor >= 1
  void set_slowdown(uint32_t factor) { slowdown_ = factor; }
  // Sets the maximum total size of all files in bytes. A write that would exceed this size fails
  // with kNoSpace.
  void set_capacity(uint64_t bytes) { capacity_bytes_ = bytes; }
  // If true, a full disk also fails the creation of a file, and stops an overwrite after the
  // sectors for whose copies it has room.
  void set_copy_on_write(bool enabled) { is_copy_on_write_ = enabled; }
  bool is_copy_on_write() const { return is_copy_on_write_; }
  // Switches simulated failures of disk calls on (true) or off (false). While they are on, the disk
  // asks SimDiskHost::disk_fault() whether a call should fail.
  void set_faults_enabled(bool enabled) { faults_enabled_ = enabled; }
  // While the disk is stalled, no call completes. When the stall ends, the calls that should have
  // completed in the meantime do so in their original order.
  void set_stalled(bool stalled);
  // If `armed` is true, the next sync or sync_directory fails with kIoError. If `armed` is false,
  // an earlier request for such a failure is cancelled.
  void fail_next_sync(bool armed) { failing_sync_ = armed ? std::optional("") : std::nullopt; }
  // The same, but only for a file whose name begins with `prefix`.
  void fail_next_sync(std::optional<std::string_view> prefix) { failing_sync_ = prefix; }
  // Returns true if the next sync will fail because of a call of fail_next_sync().
  bool sync_fails() const { return failing_sync_.has_value(); }
  // How many calls have failed with kIoError since the beginning of the run.
  uint64_t io_error_count() const { return io_error_count_; }
  // The total size of all files in bytes, including data that is not synced yet.
  uint64_t used_bytes() const { return content_ != nullptr ? content_->used_bytes() : used_bytes_; }
  // How many bytes were written and not synced yet. A power loss can destroy them.
  uint64_t unsynced_bytes() const;
  // Lists the names of the files that have unsynced writes. Returns an empty string if there are
  // none.
  std::string unsynced_files_text() const;

  // The next three functions damage durable data in a file whose name begins with `prefix`. Each
  // returns a description of the damage, or an empty string if there was nothing to damage.

  // Simulates bit rot by flipping one bit on the disk. The bit's position is computed from `place`,
  // which can be any number: a value that is too large wraps around.
  std::string flip_bit(uint64_t place, std::string_view prefix);
  // A faulty disk may write data to the wrong sector. To simulate this, copy one sector over
  // another, and fill the original with zeros. Both sectors are computed from the random number
  // `place`.
  std::string misdirect_write(uint64_t place, std::string_view prefix);
  // Makes one sector unreadable. `place` selects the sector.
  std::string make_unreadable(uint64_t place, std::string_view prefix);

  // The next functions damage any durable byte, and undo damage.
  // REQUIRES: the file is durable, and contains the range.
  void overwrite(std::string_view file, uint64_t offset, std::string_view bytes);
  // Makes the sector at `offset` unreadable.
  void spoil(std::string_view file, uint64_t offset);
  // Gives a durable file other bytes, which are all readable, or brings a lost file back.
  // REQUIRES: no process uses the disk, and lock() was called since one has.
  void replace(std::string_view file, std::string bytes);
  // Deletes a durable file, under the same conditions.
  void lose_file(std::string_view file);
  // Describes the changes of names that the last crash() has undone. Empty if there were none.
  std::string undone_names_text() const;
  // Returns the durable content that the file would have without any overwrite().
  std::string undamaged(std::string_view file) const;
  // Undoes every overwrite() from the offset `begin` on.
  void undo_damage(std::string_view file, uint64_t begin);
  // Makes the damage in [begin, end) permanent, so that undamaged() has it, too.
  void accept_damage(std::string_view file, uint64_t begin, uint64_t end);
  bool was_ever_damaged() const { return was_ever_damaged_; }
  // The file and offset of each sector that was being written in the last power loss, until lock().
  const std::vector<std::pair<std::string, uint64_t>>& interrupted_sectors() const {
    return interrupted_sectors_;
  }

  // Completes a disk call at its scheduled time. Does nothing if the call no longer exists, because
  // the node was killed or the host has crashed since then.
  void complete(uint64_t op_id);
  // Says what complete() would report, as in "its disk has synced NODE".
  std::string completion_text(uint64_t op_id) const;
  // The simulator cannot stop a node in the middle of a function, so the node's code runs on
  // briefly after a simulated crash. That code must not change the disk. So a frozen disk ignores
  // calls and reports no results, until the node is destroyed.
  void freeze() { frozen_ = true; }
  bool frozen() const { return frozen_; }
  // Simulates the end of the node's process, while the operating system keeps running. Disk calls
  // in flight still take effect, but their completion is not reported. Unsynced writes survive in
  // the page cache. A later power loss can still destroy them.
  void detach_client();
  // Simulates a power loss. The node's process ends, as in detach_client(). Then the disk chooses
  // at random which of the unsynced changes survive.
  void crash();
  // Replaces the disk by a new, empty one. Settings such as the latency are kept.
  void wipe();
  // Pairs of a file name and the content of the file.
  using Files = std::vector<std::pair<std::string, std::string>>;
  // Returns the names and contents of all durable files.
  Files copy() const;
  // Replaces the disk by a new one with these files.
  void restore(const Files& files);
  // Simulates the loss of a write that was already durable, by filling the given range with zeros.
  // REQUIRES: nothing uses the disk, and the file is durable and contains this range.
  void lose_range(std::string_view file, uint64_t offset, uint64_t bytes);

  // Returns the durable content of a file, or nullopt if no file with this name is durable. The
  // result is valid until the next call on this object.
  std::optional<std::string_view> media(std::string_view file) const;
  // Returns the offset just after the last damaged byte in `file`, or 0 if the file was never
  // damaged.
  uint64_t damage_end(std::string_view file) const;
  // Returns the names of all durable files, sorted.
  std::vector<std::string> durable_file_names() const;
  // Returns true if there is a durable file for which `is_wanted(name)` is true. This is faster
  // than searching durable_file_names(), because it copies no names.
  template <class IsWanted>
  bool has_durable_file(IsWanted is_wanted) const {
    return std::any_of(durable_names_.begin(), durable_names_.end(),
                       [&](const Name& entry) { return is_wanted(entry.name); });
  }
  // Grows whenever the creation, renaming or removal of a file becomes durable.
  uint64_t durable_name_change_count() const { return names_ordinal_; }
  // What free_bytes() returns.
  uint64_t room_bytes() const { return capacity_bytes_ - std::min(capacity_bytes_, used_bytes()); }
  // Returns true if no call is in flight.
  bool is_idle() const { return std::ranges::count(ops_, 0U, &Op::id) == std::ssize(ops_); }
  // What was lost in crashes and failed syncs since the beginning of the run, for statistics.
  // wipe() does not reset these numbers.
  const DiskLosses& losses() const { return losses_; }

 private:
  static constexpr uint32_t kNone = UINT32_MAX;

  // A write or truncation that is not synced yet.
  struct Dirty {
    // The serial number of this write or truncation. All disk calls on a file are numbered in
    // order, so that a sync can tell which changes came before it.
    uint64_t ordinal = 0;
    uint64_t offset = 0;
    // How many bytes of the file this write or truncation changes, starting at `offset`.
    uint64_t bytes = 0;
    // The position in the buffer File::dirty_data at which the bytes of this write begin.
    uint64_t data = 0;
    // The size of the file after the write or truncation.
    uint64_t size_after = 0;
    // True for a write, false for a truncation.
    bool is_write = true;
    bool completed = false;
  };
  struct File {
    bool used = false;
    // A hash of the file's current name. The simulated disk mixes it into each random choice about
    // this file, so that different files get different latencies, for example.
    uint64_t key = 0;
    // Each disk call on this file gets a serial number. This is the number for the next call.
    uint64_t ordinal = 0;
    // The size of the file as the node sees it, including unsynced writes.
    uint64_t size = 0;
    // The current name of the file, or its last name if it was removed.
    std::string name;
    // The durable content of the file, which survives a power loss.
    std::string media;
    // The offset at which the file's newest durable write starts. The simulator damages only bytes
    // before this offset, because a node would mistake damage in the newest write for a write that
    // a crash left unfinished.
    uint64_t newest_write_offset = 0;
    // The offset just after the last byte that was ever damaged, or 0 if the file was never
    // damaged.
    uint64_t damage_end = 0;
    // The bits of `media` that overwrite() has changed. Empty, or shorter, where there are none.
    std::string damage_mask;
    // The offsets and bytes of writes whose sync has failed, which only the page cache may have.
    std::vector<std::pair<uint64_t, std::string>> cached_writes;
    // The numbers of the sectors that cannot be read, sorted.
    std::vector<uint64_t> unreadable_sectors;
    // The writes and truncations that are not synced yet, in the order in which they were made.
    std::vector<Dirty> dirty;
    // One shared buffer for the bytes of all unsynced changes to this file, oldest first.
    std::string dirty_data;
    // Disk calls on a file complete one at a time, so they wait in a queue. These are the indexes
    // in ops_ of the first and the last call in that queue.
    uint32_t first_op = kNone;
    uint32_t last_op = kNone;
  };
  // A directory entry, which maps a name to a file. `file` is a position in files_.
  struct Name {
    std::string name;
    uint32_t file = kNone;
  };
  // A change of the directory that is not synced yet: a file was created, renamed or removed.
  struct NameChange {
    DiskCall call = DiskCall::kCreate;
    // The file's name (for a rename, its old name).
    std::string name;
    // The new name of a renamed file.
    std::string target;
    uint32_t file = kNone;
    bool completed = false;
  };
  // A disk call in flight.
  struct Op {
    // The unique id of this disk call, or 0 if this entry holds no call.
    uint64_t id = 0;
    DiskCall call = DiskCall::kWrite;
    DiskStatus status = DiskStatus::kOk;
    // The file on which this disk call works, as a position in files_. kNone if the call works on
    // the directory.
    uint32_t file = kNone;
    // The "next" pointer of a linked list, stored as an index. Used both for the queues of pending
    // calls and for the free list.
    uint32_t next = kNone;
    DiskToken token = 0;
    // The serial number of this call among the calls on its file (or directory). It seeds the
    // random choice of how long the call takes.
    uint64_t ordinal = 0;
    // For a read: the buffer for the result, and the range to read.
    std::string* out = nullptr;
    uint64_t offset = 0;
    uint64_t length = 0;
    // For a sync: which writes it makes durable. For example, 5 means all writes with a serial
    // number below 5.
    uint64_t covered = 0;
  };

  static uint64_t hash_name(std::string_view name);
  // `bytes` holds file data that starts at offset `from`. `out` is a buffer for the file range
  // [begin, end). This function copies the part of `bytes` that falls within that range.
  static void copy_overlap(std::string_view bytes, uint64_t from, uint64_t begin, uint64_t end,
                           char* out);
  uint32_t find(std::string_view name) const;
  uint32_t durable_slot(std::string_view name) const;
  uint32_t allocate_file(std::string_view name);
  void free_unreferenced_files();
  bool begin_call(DiskCall call, std::string_view name, uint32_t slot, DiskStatus& status);
  DiskStatus read_file(uint32_t slot, uint64_t offset, size_t length, std::string& out) const;
  uint32_t enqueue(DiskCall call, uint32_t file, DiskToken token, DiskStatus status,
                   uint64_t covered, uint64_t length = 0);
  void schedule(uint32_t slot);
  // The position of the byte that a fault will damage. `file` is kNone if no suitable byte exists,
  // for example because the disk is empty.
  struct DamagePosition {
    uint32_t file = kNone;
    uint64_t offset = 0;
  };
  DamagePosition choose_damage_position(uint64_t place, std::string_view prefix) const;
  // Remembers where the last damaged byte of `file` is. Call this after damaging some bytes, with
  // `end` set to the offset just after them.
  static void record_damage(File& file, uint64_t end) {
    file.damage_end = std::max(file.damage_end, end);
  }
  // Returns true if the range [begin, end) overlaps an unreadable sector.
  bool is_unreadable(const File& file, uint64_t begin, uint64_t end) const;
  // Makes any unreadable sectors in the byte range [begin, end) readable. Called when the range is
  // overwritten, because a write makes a bad sector usable again.
  void make_readable(File& file, uint64_t begin, uint64_t end);
  void add_dirty(File& file, uint64_t offset, uint64_t bytes, uint64_t size_after, bool is_write);
  void make_durable(File& file, uint64_t covered);
  void persist_random_sectors(File& file, uint64_t covered);
  void fail_sync(File& file, uint64_t covered);
  static void clear_damage(File& file, uint64_t begin, uint64_t end);
  void apply_sector(File& file, const Dirty& dirty, uint64_t sector);
  void count_losses(const File& file, size_t count);
  void drop_dirty(File& file, size_t count);
  void change_name(const NameChange& change, std::vector<Name>& names);
  void add_name_change(DiskCall call, std::string_view name, std::string_view target,
                       uint32_t file);
  size_t completed_name_change_count() const;
  void make_names_durable(uint64_t covered);

  SimDiskHost& host_;
  DiskClient* client_ = nullptr;
  DiskContent* content_ = nullptr;
  SimDiskLatency latency_;
  uint32_t slowdown_ = 1;
  uint64_t capacity_bytes_ = UINT64_MAX;
  // The size of all files together, as the node sees them.
  uint64_t used_bytes_ = 0;
  bool faults_enabled_ = false;
  bool frozen_ = false;
  bool stalled_ = false;
  std::optional<std::string> failing_sync_;
  bool is_copy_on_write_ = false;
  bool was_ever_damaged_ = false;
  uint64_t io_error_count_ = 0;
  std::vector<std::pair<std::string, uint64_t>> interrupted_sectors_;
  // The ids of the calls that should have completed while the disk was stalled. They complete when
  // the stall ends.
  std::vector<uint64_t> stalled_op_ids_;

  // All files. Elsewhere in this class, a file's `slot` is its position in this vector.
  std::vector<File> files_;
  // The names of the files as the node sees them. This includes changes of the directory that are
  // not synced yet, and that a power loss can undo.
  std::vector<Name> names_;
  // The names of the files that are durable, which means that they would still exist after a power
  // loss.
  std::vector<Name> durable_names_;
  // The directory changes (creating, renaming or removing a file) that are not synced yet, oldest
  // first. A power loss can undo them.
  std::vector<NameChange> name_changes_;
  std::vector<NameChange> undone_names_;  // by the last crash
  // Directory changes (creating, renaming or removing a file) are numbered 0, 1, 2 and so on. This
  // is the number of the oldest one that is still waiting for a sync. For example, once changes 0
  // to 4 are durable, it is 5.
  uint64_t names_ordinal_ = 0;
  // True if there may be a deleted file whose memory has not been freed yet. If false,
  // free_unreferenced_files() can skip its search.
  bool may_have_deleted_files_ = false;
  // The position in names_ of the last successful lookup. The next lookup tries this position
  // first, because the node often uses the same file many times in a row.
  mutable uint32_t last_lookup_ = kNone;

  std::vector<Op> ops_;
  // The first free element of ops_.
  uint32_t free_op_ = kNone;
  uint64_t op_count_ = 0;
  // Every disk call needs a serial number, and each file numbers its own calls. This counter
  // numbers the rest: calls on the directory, and calls on a missing file.
  uint64_t directory_ordinal_ = 0;
  uint32_t first_directory_op_ = kNone;
  uint32_t last_directory_op_ = kNone;
  // Scratch space for simulating a crash or a failed sync, kept as a member to avoid allocations.
  // Each pair holds a sector number and the index of an unsynced write that changed this sector.
  std::vector<std::pair<uint64_t, uint32_t>> touched_sectors_;
  // Scratch space for simulating a crash or a failed sync. surviving_sectors_[i] is how many
  // sectors of the i-th unsynced write reached the disk.
  std::vector<uint32_t> surviving_sectors_;
  DiskLosses losses_;
};

}  // namespace tally::sim
