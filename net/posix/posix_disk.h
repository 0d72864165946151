// PosixDisk: the data directory of a node. It implements DataDirectory
// (net/system/data_directory.h) with system calls.
//
// Operations that may block run on worker threads. When an operation is complete, the client is
// notified on the thread of the event loop. Operations on the same file are executed in their
// order, and so are all operations that change the directory. Other operations can overtake each
// other, so that the sync of a snapshot does not delay the sync of the log.
//
// A small write only copies data into the page cache, which is faster than passing it to a worker
// thread. So it can run on the thread of the event loop, and so can the sync of small writes (see
// hold_short_operations()).
//
// After a large write, the kernel is told to start writing the data to the disk at once. The next
// sync of this file then takes less time. This is important because a long sync of one file also
// delays the syncs of other files on the same disk.
//
// PosixDisk does not repeat failed operations. It reports every error to the client.
#pragma once

#include <atomic>
#include <condition_variable>
#include <cstdint>
#include <deque>
#include <map>
#include <memory>
#include <mutex>
#include <string>
#include <string_view>
#include <thread>
#include <vector>

#include "net/posix/file_watch.h"
#include "net/posix/loop.h"
#include "net/posix/loop_threads.h"
#include "net/system/data_directory.h"

namespace tally {

// Every data directory contains a file with this name. To prevent two processes from using the same
// directory, a process locks this file.
inline constexpr std::string_view kLockFile = "LOCK";

class PosixDisk final : public DataDirectory, private Watcher {
 public:
  // Opens `directory`, and creates it if it does not exist. Its parent directory must exist. On
  // failure, returns null and sets `error`. `loop` must outlive the returned object.
  static std::unique_ptr<PosixDisk> open(Loop& loop, const std::string& directory,
                                         std::string& error);
  ~PosixDisk() override;

  // Waits for the operations that worker threads are executing, and cancels all operations that
  // have not started yet. Afterwards, PosixDisk does not access any buffers of its callers.
  void stop() override;

  std::vector<std::string> list() override;
  std::optional<uint64_t> size(std::string_view file) override;
  std::string lookup_error() const override { return lookup_error_; }
  DiskStatus read(std::string_view file, uint64_t offset, size_t length, std::string& out) override;
  // Locks the directory and syncs its files, as described in core/env.h. Returns true immediately
  // if this object already has the lock.
  bool lock() override;
  LockFailure lock_failure() const override { return lock_failure_; }
  std::string find_lost_file() override;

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
  bool lacks_inodes() override;

  // Reports all finished operations. Returns false if there were none. The event loop calls this.
  // REQUIRES: not called from on_disk_done().
  bool deliver();

  // Held are one write of at most 64 KiB to an open, idle file, and one sync. A sync is held only
  // if the last sync was for the same file, at most 64 KiB were written to the file since then, and
  // there are no other unfinished operations.
  void hold_short_operations() override { holds_ = true; }
  Held held() const override {
    if (held_write_ != nullptr) return Held::kWrites;
    return held_sync_ != nullptr ? Held::kSync : Held::kNothing;
  }
  void release_held() override;
  // REQUIRES: set_threads() was called.
  bool run_held() override;
  void set_threads(LoopThreads& threads) { threads_ = &threads; }

  // How many disk operations have been requested, but not yet reported as complete.
  size_t unfinished_count() const { return unfinished_count_; }
  uint64_t sync_count() const override { return sync_count_; }

 private:
  enum class Kind : uint8_t {
    kRead,
    kCreate,
    kWrite,
    kTruncate,
    kSync,
    kRename,
    kRemove,
    kSyncDirectory,
    kCheckFiles,  // for find_lost_file(); it is not reported
  };
  struct Operation {
    Kind kind;
    DiskToken token;
    std::string file;     // empty for kSyncDirectory
    std::string to;       // kRename: the new name
    uint64_t offset = 0;  // kRead, kWrite: position in the file; kTruncate: the new size
    size_t length = 0;    // kRead, kWrite: the number of bytes
    const std::byte* data = nullptr;  // kWrite: the caller's data
    std::string* out = nullptr;       // kRead: the caller's buffer
    bool running = false;             // a thread executes this operation, or it is held
    bool done = false;
  };
  struct Done {
    DiskToken token;
    DiskStatus status;
  };

  PosixDisk(Loop& loop, std::string directory, int directory_fd, int event_fd);
  void on_ready(uint32_t events) override;
  void fail_lookup(std::string_view what);
  void begin(Operation&& operation);
  void finish(Operation& operation, DiskStatus status, bool wake_loop);
  void work();
  Operation* next_runnable_operation();
  bool is_idle(std::string_view file) const;
  DiskStatus run(const Operation& operation);
  DiskStatus write_at(int fd, uint64_t offset, const std::byte* data, size_t length);
  // Returns a file descriptor for `file`, and keeps it open for later operations. Returns -1 and
  // sets errno if the file cannot be opened.
  int descriptor(const std::string& file);
  int open_patiently(const std::string& file, int flags);
  void forget_descriptor(const std::string& file);

  Loop& loop_;
  const std::string directory_;
  const int directory_fd_;
  const int event_fd_;  // an eventfd with which worker threads wake the event loop
  int lock_fd_ = -1;
  LockFailure lock_failure_;
  std::string lookup_error_;
  std::atomic<bool> has_lookup_error_ = false;  // for the worker threads
  FileWatch watch_;
  uint64_t sync_count_ = 0;
  size_t unfinished_count_ = 0;

  std::mutex mutex_;  // protects the members from here to descriptors_
  std::condition_variable work_available_;
  // The operations in the order in which they were requested. Completed ones are removed only from
  // the front. This must be a deque, because worker threads hold pointers to its elements while
  // others are added or removed.
  std::deque<Operation> operations_;
  std::vector<Done> done_;   // completed operations that deliver() must report
  bool loop_woken_ = false;  // the event loop was already woken for the elements of done_
  bool stopping_ = false;
  bool is_checking_files_ = false;  // operations_ has a kCheckFiles that is not done
  std::map<std::string, int, std::less<>> descriptors_;

  // The following members are used only by the thread of the event loop.
  LoopThreads* threads_ = nullptr;
  bool holds_ = false;
  Operation* held_write_ = nullptr;  // an element of operations_, or null
  Operation* held_sync_ = nullptr;   // an element of operations_, or null
  std::string synced_file_;          // the file of the last sync
  size_t unsynced_bytes_ = 0;  // how many bytes were written to synced_file_ since its last sync
  // A temporary buffer for the results that deliver() is currently reporting. It is a member so
  // that its memory does not have to be allocated again for each call.
  std::vector<Done> delivering_;
  std::vector<std::thread> workers_;
};

}  // namespace tally
