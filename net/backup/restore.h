// The two steps of `tallyd --bootstrap --restore FILE`: load_backup() checks the file and turns it
// into snapshots, and Restorer makes a snapshot the beginning of a node's log.
//
// All founders get the same snapshot, with the index and the term that it had in the old cluster.
// So to Raft, they are a group whose leader has gone after everybody has taken a snapshot.
#pragma once

#include <cstddef>
#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "core/state_machine.h"
#include "net/system/platform.h"
#include "storage/wal.h"

namespace tally {

struct RestoredState {
  EntryMark last;
  std::vector<std::string> pieces;  // a snapshot that names no members
  bool has_versions = false;
  std::vector<Entry> entries = {};  // the beginning of this founder's log
};

// Returns the entry after `last` that keeps records from getting a lost version again.
Entry skip_versions_entry(const EntryMark& last, Term term, Duration wall_time);
// Gives `state` this entry if it needs one. The clocks of the founders differ, so each writes its
// entry in a term of its own, as if it had led briefly. Raft then keeps that of the first leader.
// `rank` is the number of founders with a lower id.
void begin_log(RestoredState& state, size_t rank, Duration wall_time);

struct LoadedBackup {
  std::string error = {};  // empty: the rest is valid
  uint64_t checksum = 0;
  std::map<std::string, RestoredState> groups = {};
};

// `machines` has a state machine for the name of each group of this node. Every group of the backup
// must be among them. `report` gets a line for the text log before and after each group.
LoadedBackup load_backup(Platform& platform, const std::string& path,
                         const std::map<std::string, const StateMachine*>& machines,
                         const std::function<void(const std::string&)>& report);

// Returns LoadedBackup::checksum without loading the groups: 0 if the file is no valid backup, and
// nullopt if it does not exist.
std::optional<uint64_t> backup_checksum(Platform& platform, const std::string& path);

// Returns true if Restorer may have written a file with this name.
bool is_restored_file(const std::string& name);

// Removes what an interrupted attempt has left on `disk`, and writes the snapshot and a log that
// continues it. It is the disk's client until it has ended.
class Restorer final : private StorageClient {
 public:
  // `disk` must report nothing to this object after its destruction.
  Restorer(Disk& disk, const WalConfig& config, const Identity& identity, RestoredState state);
  ~Restorer() override;

  // Call this after the disk has reported a result. Returns true if everything is durable and no
  // operation is under way, or if error() is set.
  bool has_ended();
  const std::string& error() const { return error_; }

 private:
  class CountingDisk;

  void on_storage_done(bool durable, const std::string& error) override;
  void on_snapshot_written(bool ok, const std::string& error) override;
  void on_snapshot_read(const SnapshotId&, uint64_t, std::string) override {}
  void begin();

  const std::unique_ptr<CountingDisk> disk_;
  const WalConfig config_;
  const Identity identity_;
  RestoredState state_;
  std::optional<Wal> wal_;    // empty while old files are being removed
  size_t written_count_ = 0;  // the calls of on_snapshot_written()
  bool is_durable_ = false;
  std::string error_;
};

}  // namespace tally
