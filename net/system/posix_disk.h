// PosixDisk: the data directory of a node. It implements the interface Disk (core/env.h) with
// system calls.
//
// Operations that may block run on worker threads. When an operation is complete, the client is
// notified on the thread of the event loop. Operations on the same file are executed in their
// order, and so are all operations that change the directory. Other operations can overtake each
// other, so that the sync of a snapshot does not delay the sync of the log.
//
// A small write to a file without unfinished operations is executed immediately on the calling
// thread. It only copies data into the page cache, which is faster than passing the data to a
// worker thread. The sync of small writes can also run on the calling thread if this thread has
// nothing else to do (see hold_syncs()).
//
// After a large write, the kernel is told to start writing the data to the disk at once. The next
// sync of this file then takes less time. This is important because a long sync of one file also
// delays the syncs of other files on the same disk.
//
// PosixDisk does not repeat failed operations. It reports every error to the client.
#pragma once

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

#include "core/env.h"
#include "net/system/loop.h"
#include "net/system/loop_threads.h"

namespace tally {

// Every data directory contains a file with this name. To prevent two processes from using the same
// directory, a process locks this file.
inline constexpr std::string_view kLockFile = "LOCK";

class PosixDisk final : public Disk, private Watcher {
 public:
  // Opens `directory`, and creates it if it does not exist. Its parent directory must exist. On
  // failure, returns null and sets `error`. `loop` must outlive the returned object.
  static std::unique_ptr<PosixDisk> open(Loop& loop, const std::string& directory,
                                         std::string& error);
  ~PosixDisk() override;

  // Waits for the operations that worker threads are executing, and cancels all operations that
  // have not started yet. Afterwards, PosixDisk does not access any buffers of its callers.
  void stop();

  void set_client(DiskClient* client) override { client_ = client; }

  std::vector<std::string> list() override;
  std::optional<uint64_t> size(std::string_view file) override;
  DiskStatus read(std::string_view file, uint64_t offset, size_t length, std::string& out) override;
  // Locks the directory and syncs its files, as described in core/env.h. Returns true immediately
  // if this object already has the lock.
  bool lock() override;
  // Returns true if the last lock() failed because another process holds the lock. For any other
  // failure, check errno.
  bool is_locked_elsewhere() const { return locked_elsewhere_; }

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

  // Runs the on_disk_done() callbacks of all finished operations. Returns false if there were none.
  // Call this after you write. A small write finishes immediately, but its callback runs only when
  // this function is called.
  // REQUIRES: not called from on_disk_done().
  bool deliver();

  // Lets the caller choose the thread for each short sync. On the thread of the event loop, a short
  // sync saves a context switch, but only the caller knows whether this thread has other work to
  // do. So after this call, PosixDisk holds back each sync that is probably short, until the caller
  // has chosen a thread with release_sync() or sync_here(). All other syncs start immediately on a
  // worker thread.
  //
  // PosixDisk expects a short sync if the last sync was for the same file, at most 64 KiB were
  // written to the file since then, and there are no other unfinished operations.
  void hold_syncs() { holds_syncs_ = true; }
  // Returns true if a disk sync has been requested but is on hold. It does not start until you call
  // release_sync() or sync_here().
  bool has_held_sync() const { return held_sync_ != nullptr; }
  // Starts the pending disk sync on a worker thread.
  // REQUIRES: has_held_sync().
  void release_sync();
  // Runs the pending disk sync on the calling thread; deliver() reports the result later. Returns
  // false if the sync took so long that another thread has taken over the event loop.
  // REQUIRES: called on the event loop's thread.
  // REQUIRES: has_held_sync() and threads.may_block().
  bool sync_here(LoopThreads& threads);
  // Some disk operations run directly on the event loop's thread, so nothing wakes the loop when
  // they complete. Returns true if such a result is waiting. Call deliver() to report it.
  bool has_inline_results() const { return has_inline_results_; }

  // How many disk operations have been requested, but not yet reported as complete.
  size_t unfinished_count() const { return unfinished_count_; }
  // How many times the callback on_disk_done() has been called since this object was created.
  uint64_t delivered_count() const { return delivered_count_; }
  // The number of syncs since the start: those of files, and those of the directory.
  uint64_t sync_count() const { return sync_count_; }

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
    bool running = false;  // a thread executes this operation, or it is a sync that is held back
    bool done = false;
  };
  struct Done {
    DiskToken token;
    DiskStatus status;
  };

  PosixDisk(Loop& loop, std::string directory, int directory_fd);
  void on_ready(uint32_t events) override;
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
  void forget_descriptor(const std::string& file);

  Loop& loop_;
  const std::string directory_;
  const int directory_fd_;
  const int event_fd_;  // an eventfd with which worker threads wake the event loop
  int lock_fd_ = -1;
  bool locked_elsewhere_ = false;
  DiskClient* client_ = nullptr;
  uint64_t sync_count_ = 0;
  size_t unfinished_count_ = 0;
  uint64_t delivered_count_ = 0;

  std::mutex mutex_;  // protects the members from here to descriptors_
  std::condition_variable work_available_;
  // The operations in the order in which they were requested. Completed ones are removed only from
  // the front. This must be a deque, because worker threads hold pointers to its elements while
  // others are added or removed.
  std::deque<Operation> operations_;
  std::vector<Done> done_;   // completed operations that deliver() must report
  bool loop_woken_ = false;  // the event loop was already woken for the elements of done_
  bool stopping_ = false;
  std::map<std::string, int, std::less<>> descriptors_;

  // The following members are used only by the thread of the event loop.
  bool holds_syncs_ = false;
  Operation* held_sync_ =
      nullptr;               // the sync that is being held back, an element of operations_; or null
  std::string synced_file_;  // the file of the last sync
  size_t unsynced_bytes_ = 0;  // how many bytes were written to synced_file_ since its last sync
  bool has_inline_results_ = false;  // the return value of has_inline_results()
  // A temporary buffer for the results that deliver() is currently reporting. It is a member so
  // that its memory does not have to be allocated again for each call.
  std::vector<Done> delivering_;
  std::vector<std::thread> workers_;
};

}  // namespace tally
