// GroupDirectory: the data directory of one group on this node. It decides whether the node may
// start with what it finds there, creates the file NODE, fills a new directory from a backup, and
// watches that the files stay.
//
// The functions that return a string return an error message, after which the node must stop.
#pragma once

#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <string_view>

#include "net/backup/restore.h"
#include "net/identity/node_file.h"
#include "net/identity/refusal_policy.h"
#include "net/server/config.h"

namespace tally {

class GroupDirectory {
 public:
  using Log = std::function<void(std::string_view level, const std::string& text)>;

  // `platform`, `options` and `machine` must outlive this object. `name` is that of the group.
  GroupDirectory(Platform& platform, const ServerOptions& options, std::string name,
                 const StateMachine& machine, std::string path, Log log);

  // To start, call these functions in this order.
  std::string open();
  // REQUIRES: disk() is locked.
  std::string load_identity();
  // Returns true if the node has never run with this directory, so that a backup may fill it.
  bool is_unused() const;
  // Makes the group begin with the state that `backup` has for it, if any, and takes that state.
  // REQUIRES: is_unused()
  std::string begin_with(LoadedBackup& backup);
  // Tells the operator that a used directory keeps its data despite --restore. `checksum` is that
  // of the file, or 0 if it cannot be read.
  std::string ignore(uint64_t checksum) const;
  // Writes this state. Returns nullopt until that has ended; call it again after the next poll.
  std::optional<std::string> restore(const WalConfig& config);
  // The term with which the restored log begins, or 0.
  Term first_term() const { return first_term_; }
  void on_node_started();
  bool is_first_start() const { return !had_node_file_; }
  // The member that has turned this founder away before, and must accept it first, or kNoNode.
  NodeId objector() const { return objector_; }
  void remember(const Objection& objection);
  // Deletes NODE if this start has created it, and has written nothing else.
  // REQUIRES: no peer knows the directory's id.
  void undo_first_start();

  // See Disk::lookup_error(). Any other error may be a wrong conclusion from this one.
  std::string lookup_error() const;
  // Call this at deadline(), and after disk operations.
  std::string check_files(Time at);
  Time deadline() const { return check_files_at_; }

  const std::string& path() const { return path_; }
  bool is_open() const { return disk_ != nullptr; }
  DataDirectory& disk() const { return *disk_; }
  NodeFile& node_file() { return node_file_; }
  const Identity& identity() const { return identity_; }

 private:
  std::string adopt();
  std::string create();
  std::string recall_objection();
  bool has_log() const;
  bool has_outgrown(const RestoredState& state, const WalConfig& config) const;

  Platform& platform_;
  const ServerOptions& options_;
  const std::string name_;
  const StateMachine& machine_;
  const std::string path_;
  const Log log_;
  const bool had_node_file_;  // before this start
  bool has_files_ = false;    // this start has written more than the file NODE
  std::unique_ptr<DataDirectory> disk_;
  NodeFile node_file_;
  Identity identity_;
  NodeId objector_;
  Term first_term_;
  std::optional<RestoredState> to_restore_;  // until restorer_ takes it
  std::unique_ptr<Restorer> restorer_;
  Time check_files_at_;             // when to look for deleted files again
  std::string logged_store_error_;  // what the text log has last said about writing NODE
};

}  // namespace tally
