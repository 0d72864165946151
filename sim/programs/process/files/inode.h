// The files of a machine, and open files of all kinds.
#pragma once

#include <fcntl.h>
#include <poll.h>
#include <sys/stat.h>

#include <cerrno>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "sim/programs/process/image/image.h"
#include "sim/programs/process/tracer/ranges.h"
#include "sim/programs/process/tracer/tracee.h"

namespace tally::sim::os {

struct Inode;
class Inotify;
class OpenFile;
class UsedName;
using InodePtr = std::shared_ptr<Inode>;
using FilePtr = std::shared_ptr<OpenFile>;

// The content of a file with holes.
struct SparseBytes {
  void write(uint64_t offset, std::string_view bytes);
  void resize(uint64_t new_size);

  uint64_t size = 0;
  std::map<uint64_t, std::string> pages;  // by offset
};

// The pages of a file that take room on the disk. Ranges of bytes are widened to whole pages.
class Blocks {
 public:
  void add(uint64_t begin, uint64_t end);
  void cut(uint64_t size);
  // Returns how far a write from `offset` gets with so many bytes of new blocks.
  uint64_t reach(uint64_t offset, uint64_t free_bytes) const;
  uint64_t bytes() const { return bytes_; }

 private:
  Ranges taken_;
  uint64_t bytes_ = 0;
};

// What Volume knows of a file or directory.
struct Stored {
  struct Change {
    uint64_t ordinal;  // among all changes of the volume
    int64_t at_ns;
    uint64_t offset;
    std::string bytes;
    uint64_t size_after;
    bool is_resize;
  };
  SparseBytes durable;
  std::map<std::string, InodePtr> durable_entries;
  std::vector<Change> unsynced;
  uint64_t last_journal_ordinal = 0;  // of the last change of a name or length
  bool was_emptied = false;           // since it was last closed
  bool has_failed_sync = false;       // so the cache has data that the disk will never get
  bool was_written_directly = false;  // with O_DIRECT
  // As errseq_t in Linux: each open file learns of a failed sync once, and one that is opened later
  // does too if nobody has learnt of it yet.
  uint64_t error_count = 0;
  bool has_unseen_error = false;
  uint64_t errors_seen_by_mappings = 0;
  // Once a program has mapped the file for writing: its content after all recorded changes.
  std::optional<SparseBytes> recorded;
};

struct FileLock {
  bool excludes(const FileLock& other) const {
    return owner != other.owner && is_flock == other.is_flock && begin < other.end &&
           other.begin < end && (is_exclusive || other.is_exclusive);
  }

  const void* owner;  // a Process or an OpenFile
  int pid;
  bool is_flock;  // locks of flock() and of fcntl() do not see each other
  bool is_exclusive;
  int64_t begin, end;
};

struct InodeWatch {
  Inotify* instance;  // removes its watches when it is closed
  int number;
  uint32_t mask;
};

struct Inode {
  // Also the number of the device.
  enum class Place : uint8_t { kReadOnly = 1, kMemory, kDisk, kShared };

  bool is_directory() const { return S_ISDIR(mode); }
  bool is_regular() const { return S_ISREG(mode); }
  bool is_link() const { return S_ISLNK(mode); }
  std::string path() const;
  bool is_read_only() const;
  void note_write(int64_t wall_ns) {
    changed_ns = modified_ns = wall_ns;
    real_time_ns.reset();
  }

  uint64_t number = 0;
  mode_t mode = 0;
  std::optional<Owner> owner;  // without one, it belongs to whoever asks
  Place place = Place::kReadOnly;
  dev_t device = 0;  // that a file of the type S_IFCHR stands for
  uint32_t link_count = 0;
  uint64_t size = 0;
  Blocks blocks;
  uint32_t open_count = 0;
  int64_t modified_ns = 0;
  std::optional<int64_t> real_time_ns;  // until the file changes; see FileTree::modified_ns()
  std::optional<int64_t> changed_ns;    // the ctime, once the file has changed in this run
  std::optional<int64_t> accessed_ns;   // if it was set; reads leave it alone, as with noatime
  std::weak_ptr<Inode> parent;          // with `name`: where it was last put
  std::string name;

  std::map<std::string, InodePtr> entries;   // those of a real directory are added when needed
  std::string target;                        // of a link
  std::shared_ptr<RealFd> data;              // of a writable file; this plays the page cache
  std::string real_path;                     // if the real computer has the content
  const ImageEntry* origin = nullptr;        // while the image has the content
  std::string real_mount;                    // the mounted folder that it lies in, if any
  std::optional<bool> is_mounted_read_only;  // see SharedVolumes
  std::weak_ptr<OpenFile> socket;            // that is bound to this name
  // Sets `entries` before each use. Unless `sought` is empty, it may leave out all other names.
  std::function<void(const InodePtr&, std::string_view sought)> refresh;
  std::function<std::string()> text;       // generates the content
  std::function<FilePtr(int flags)> open;  // for devices, pipes and /proc/self/fd
  std::set<std::string> changed_names;     // for which a real directory is no longer asked
  bool has_shared_real_mapping = false;    // which would not show the changes of a copy
  int pid = 0;                             // of the directory /proc/PID
  // What Linux has in this directory and we do not, with a space around each name. "*" is any name.
  std::string_view lacked_names;
  std::vector<FileLock> locks;
  std::vector<InodeWatch> watches;
  std::vector<UsedName*> used_names;  // they add and remove themselves
  Stored stored;
  std::shared_ptr<char> counter;  // its references count the inodes that a machine has made
};

// Is called when the events of a file may have changed. It must not change any file.
using Watcher = std::function<void()>;

// What a descriptor refers to. Nothing here waits: the functions return -EAGAIN instead.
class OpenFile {
 public:
  explicit OpenFile(int open_flags, InodePtr file = nullptr)
      : flags(open_flags), inode(std::move(file)) {}
  virtual ~OpenFile();
  OpenFile(const OpenFile&) = delete;

  // These return a count of bytes, or a negative errno. `out` must be empty.
  virtual int64_t read(size_t /*count_max*/, std::string& /*out*/) { return -EINVAL; }
  virtual int64_t write(std::string_view /*bytes*/) { return -EINVAL; }
  // If the simulator reads this file by lines, passes on one that has no end yet.
  virtual void flush_line() {}
  virtual size_t readable_bytes() const { return 0; }
  // The bits of poll().
  virtual uint32_t events() { return POLLIN | POLLOUT; }
  // Grows whenever Linux would wake those who wait for `wanted`. For edge-triggered epoll.
  virtual uint64_t edge_count(uint32_t /*wanted*/) { return 0; }
  virtual mode_t type() const { return inode ? inode->mode & S_IFMT : 0; }
  // False for what always has bytes and room, such as a regular file or /dev/null.
  virtual bool is_stream() const { return inode == nullptr; }

  // Returns false if this kind of file does not tell of its changes, and must be asked each time.
  // The watching ends with the watcher.
  bool watch(const std::shared_ptr<Watcher>& watcher);
  void tell_watchers();
  // Tells inotify that the file is opened, read, written or closed.
  void notify(uint32_t event) const;

  bool can_read() const { return (flags & O_ACCMODE) != O_WRONLY && (flags & O_PATH) == 0; }
  bool can_write() const { return (flags & O_ACCMODE) != O_RDONLY && (flags & O_PATH) == 0; }
  bool blocks() const { return (flags & O_NONBLOCK) == 0; }

  int flags;
  const InodePtr inode;                 // may be null
  std::shared_ptr<UsedName> opened_as;  // null unless it was opened by a path
  // SO_RCVTIMEO and SO_SNDTIMEO, or 0.
  int64_t read_timeout_ns = 0;
  int64_t write_timeout_ns = 0;
  uint64_t own_number = 0;  // see Kernel::inode_number()

 protected:
  virtual bool tells_watchers() const { return false; }

 private:
  std::vector<std::weak_ptr<Watcher>> watchers_;
};

// Counts how often Linux would have woken those who wait for these files, and tells their watchers.
struct Edges {
  void operator++() {
    ++count;
    for (OpenFile* file : files) file->tell_watchers();
  }

  uint64_t count = 0;
  std::vector<OpenFile*> files{};
};

}  // namespace tally::sim::os
