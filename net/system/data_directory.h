// DataDirectory: the directory of one group on one node. It is a Disk (core/env.h) for the log, and
// adds what a server needs besides.
//
// An implementation provides the functions of Disk and the pure functions below, and passes the
// result of every asynchronous operation to report(). Its destructor finishes nothing.
#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <string>
#include <string_view>

#include "core/env.h"

namespace tally {

// The status of the node for people, written on request.
inline constexpr std::string_view kDescriptionFile = "DESCRIPTION";

class DataDirectory : public Disk {
 public:
  // ---- For implementations to provide

  // Why the last lock() has failed.
  struct LockFailure {
    bool is_locked_elsewhere = false;  // another process holds the lock
    std::string error;                 // otherwise: the reason, such as "Permission denied"
  };
  virtual LockFailure lock_failure() const = 0;
  // Returns the name of a file that somebody else has deleted or replaced since lock(), or "." if
  // this has happened to the directory. Returns an empty string if all is well. Never waits for the
  // disk, so it may report a loss only at the next call.
  virtual std::string find_lost_file() = 0;
  // Returns true for a file whose loss find_lost_file() ignores.
  static bool is_dispensable(std::string_view file) {
    return file == kDescriptionFile || file.ends_with(".new");
  }
  // Returns true if a node may have written a file with this name. Other files may belong to other
  // users, so a node neither opens nor removes them.
  static bool is_own_file(std::string_view file);
  // Returns true if the file system has no inode for another file.
  virtual bool lacks_inodes() { return false; }
  // Drops the operations that have not begun. Afterwards, nothing is reported, and the buffers of
  // callers are not accessed.
  virtual void stop() = 0;
  // The number of syncs since the start: those of files, and those of the directory.
  virtual uint64_t sync_count() const = 0;

  // A short operation is faster on the thread of the event loop than in the background. But it can
  // hang, so it may run there only between two turns. After hold_short_operations(), an
  // implementation may keep such operations until the server says where to run them. It need not.
  enum class Held : uint8_t { kNothing, kWrites, kSync };
  virtual void hold_short_operations() {}
  virtual Held held() const { return Held::kNothing; }
  // Runs the held operations in the background.
  virtual void release_held() {}
  // Runs the held operations now, and reports them before it returns. Returns false if they took so
  // long that another thread has taken over the event loop. Platform::poll() reports them then.
  // REQUIRES: Platform::may_block().
  virtual bool run_held() { return true; }

  // ---- For the server

  void set_client(DiskClient* client) final { client_ = client; }
  // How many results the client has got.
  uint64_t delivered_count() const { return delivered_count_; }

  using Done = std::function<void(DiskStatus status)>;
  // Gives `file` the new `content` durably. A crash or an error leaves the old or the new content.
  // `done` is called from Platform::poll().
  // REQUIRES: !is_changing(file).
  void replace_file(std::string_view file, std::string content, Done done);
  // Removes a file that replace_file() has written.
  // REQUIRES: !is_changing(file).
  void remove_file(std::string_view file, Done done);
  bool is_changing(std::string_view file) const;
  // Returns true if one of these changes has failed to sync the directory. The names of other files
  // may then be lost as well, and no later sync would say so.
  bool has_failed_to_sync() const { return has_failed_to_sync_; }

 protected:
  void report(DiskToken token, DiskStatus status);

 private:
  enum class Step : uint8_t { kRemoveOld, kCreate, kWrite, kSync, kRename, kSyncDirectory };
  struct Change {
    std::string file;
    std::string content;
    Done done;
    Step step;  // the operation that is under way
  };
  void advance(DiskToken token, DiskStatus status);

  DiskClient* client_ = nullptr;
  uint64_t delivered_count_ = 0;
  bool has_failed_to_sync_ = false;
  std::map<DiskToken, Change> changes_;
  DiskToken next_token_ = DiskToken{1} << 63;  // the client's tokens are smaller
};

}  // namespace tally
