// Volume knows which changes of /data are durable, and decides what a power loss takes.
//
// It follows ext4 with data=ordered:
// - Changes of names, and truncations, reach the disk in the order in which they were made: within
//   5 seconds, or with any sync that needs the journal.
// - Data reaches the disk within 35 seconds, or with a sync of its file. Of unsynced overwrites,
//   each sector keeps any number. A file grows only over data that is there, by writes or pages;
//   but its last block can end in zeros instead of what was appended.
// - A rename that replaces a file is not durable before the new data is. The same holds for
//   closing a file that was emptied (auto_da_alloc).
// - msync() and writes with O_DSYNC save only their pages, and the length that these need.
// - A failed sync loses its data, which stays readable until the cache drops it.
//
// A harsh volume keeps only the order of names and the time limits.
#pragma once

#include <deque>

#include "sim/programs/process/files/inode.h"
#include "sim/world/disk/sim_disk.h"

namespace tally::sim::os {

struct FileLayer;

// What a sync of one file must save.
struct SyncScope {
  bool is_data_only = false;
  uint64_t begin = 0;
  uint64_t end = UINT64_MAX;
};

class Volume final : private DiskContent {
 public:
  struct NameChange {
    InodePtr directory;
    std::string name;
    InodePtr inode;  // null: the name is removed
  };
  // 0 or a negative errno, once the sync has completed.
  using SyncResult = std::shared_ptr<std::optional<int>>;

  static constexpr uint64_t kBytes = uint64_t{64} << 30;  // unless a fault fills it

  explicit Volume(FileLayer& kernel);
  ~Volume() override;

  // The next functions do nothing for files outside /data.

  // Call this before a change. Throws if the power fails at this point.
  void begin_change(const Inode& inode);
  void record_write(const InodePtr& file, uint64_t offset, std::string_view bytes);
  void record_resize(const InodePtr& file);
  void record_blocks(const InodePtr& file) {
    if (holds(*file)) files_.try_emplace(file->number, file);
  }
  void record_close(const InodePtr& file);
  // `changes` survive together. `replacement` is a file that is renamed over another one.
  void record_names(std::vector<NameChange> changes, std::string text, InodePtr replacement);
  // The file can now change without any call.
  void watch_mapping(const InodePtr& file);
  bool has_had_mapping() const { return has_had_mapping_; }
  // A null `inode` stands for all files.
  SyncResult begin_sync(const InodePtr& inode, SyncScope scope);
  // Forgets what only the cache has, because its sync has failed.
  void drop_clean_pages(const InodePtr& file);
  uint64_t free_bytes(const Inode& inode) const;
  // True while even an overwrite and a new name need room.
  bool copies_on_write(const Inode& inode) const;

  // Makes old changes durable, as Linux does unasked.
  void write_back();
  // When that is due again, even if no program runs. INT64_MAX if nothing can be unsaved.
  int64_t next_write_back_ns() const;
  // Runs `fill`, whose changes are durable at once and meet no faults.
  void prepare(const std::function<void()>& fill);
  void sync_at_once();
  void set_harsh(bool is_harsh) { is_harsh_ = is_harsh; }
  // Changes a file behind the back of the programs, after all its changes have reached the disk.
  void overwrite(const InodePtr& file, uint64_t offset, std::string_view bytes);
  void cut(const InodePtr& file, uint64_t size);
  // The processes that waited for syncs are gone.
  void forget_syncs();

  // The class Machine explains these four.
  void lose_all_next(bool keeps_names) { next_keeps_names_ = keeps_names; }
  uint64_t last_change() const { return ordinal_; }
  uint64_t last_saved_change() const;
  bool has_unsaved_data(uint64_t last_change) const;
  // Returns true if a new name for `inode` can be durable before the data in or below it is.
  bool name_can_overtake(const Inode& inode, bool replaces) const;

  // Fails a CHECK if the state is inconsistent. It looks at every unsynced change.
  void check_invariants() const;

 private:
  struct JournalEntry {
    uint64_t ordinal;
    int64_t at_ns;
    std::vector<NameChange> changes;
    std::string text;
    InodePtr flushed;  // its earlier changes become durable with this entry
  };
  struct Sync {
    std::vector<InodePtr> files;
    uint64_t data_ordinal;
    uint64_t journal_ordinal;
    SyncResult result;
    SyncScope scope;
  };

  uint64_t used_bytes() const override;
  uint64_t unsynced_bytes() const override;
  std::string unsynced_files_text() const override;
  void on_synced(DiskStatus status) override;
  void lose_power(DiskLosses& losses) override;
  void wipe() override;

  bool holds(const Inode& inode) const { return disk_ && inode.place == Inode::Place::kDisk; }
  std::vector<InodePtr> files() const;
  void end_change(const Inode& inode);
  void add_change(const InodePtr& file, uint64_t offset, std::string_view bytes, bool is_resize);
  void find_mapped_writes(const InodePtr& file);
  void note_saved(const InodePtr& file, uint64_t last_ordinal);
  void commit_journal(uint64_t last_ordinal);
  uint64_t draw_up_to(uint64_t most, uint64_t aspect, uint64_t key = 0) const;
  void restore_directory(const InodePtr& directory);
  void lose_changes(Inode& file, bool loses_all, DiskLosses& losses);

  FileLayer& kernel_;
  SimDisk* const disk_;
  bool is_harsh_;
  bool is_preparing_ = false;
  bool has_had_mapping_ = false;
  bool has_failed_sync_ = false;    // of any file, ever
  uint64_t ordinal_ = 0;            // of the last change
  uint64_t committed_ordinal_ = 0;  // the journal is durable up to here
  uint64_t power_loss_count_ = 0;
  int64_t next_write_back_ns_ = 0;
  uint64_t clean_call_count_ = 0;  // Kernel::call_count when write_back() last left nothing
  std::map<uint64_t, std::weak_ptr<Inode>> files_;  // that were ever changed, by number
  std::deque<JournalEntry> journal_;
  std::deque<Sync> syncs_;
  std::deque<std::pair<uint64_t, std::weak_ptr<Inode>>> saved_;  // the changes of the last syncs
  std::optional<bool> next_keeps_names_;
};

}  // namespace tally::sim::os
