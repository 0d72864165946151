#include "net/posix/posix_disk.h"

#include <fcntl.h>
#include <sys/eventfd.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <sys/statvfs.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <chrono>
#include <system_error>
#include <utility>

#include "core/check.h"
#include "net/posix/file_owner.h"
#include "net/posix/list_entries.h"

namespace tally {
namespace {

// The number of worker threads. With two of them, an operation on the log does not have to wait for
// a slow operation on another file, such as the sync of a snapshot.
constexpr size_t kWorkerCount = 2;
// Writing or syncing more than this many bytes is always left to a worker thread. On the thread of
// the event loop, such a long operation could delay Raft's heartbeats.
constexpr size_t kInlineIoBytesMax = size_t{64} << 10;
// The maximum number of files that stay open. If there are more, some of those without unfinished
// operations are closed. They are opened again when they are needed.
constexpr size_t kDescriptorsMax = 16;
constexpr auto kOpenRetryDelay = std::chrono::milliseconds(20);

DiskStatus status_of(int error) {
  switch (error) {
    case ENOENT: return DiskStatus::kNotFound;
    case EEXIST: return DiskStatus::kExists;
    case ENOSPC:
    case EDQUOT: return DiskStatus::kNoSpace;
    default: return DiskStatus::kIoError;
  }
}

DiskStatus status_of_call(int result) { return result == 0 ? DiskStatus::kOk : status_of(errno); }

// Tells the kernel to start writing a part of the file to the disk, without waiting for the write
// to finish.
//
// The caller must not ignore an error of this function. The kernel may have discarded the data, and
// the next sync would not report the error again.
DiskStatus begin_writeback(int fd, uint64_t offset, size_t length) {
  const int result = sync_file_range(fd, static_cast<off_t>(offset), static_cast<off_t>(length),
                                     SYNC_FILE_RANGE_WRITE);
  // Some containers and file systems do not allow sync_file_range(). This is no problem, because
  // the next sync writes the data anyway.
  if (result != 0 && (errno == ENOSYS || errno == EPERM || errno == EINVAL || errno == EOPNOTSUPP))
    return DiskStatus::kOk;
  return status_of_call(result);
}

DiskStatus read_at(int fd, uint64_t offset, size_t length, std::string& out) {
  out.resize(length);
  size_t have = 0;
  while (have < length) {
    const ssize_t bytes =
        pread(fd, out.data() + have, length - have, static_cast<off_t>(offset + have));
    if (bytes < 0 && errno == EINTR) continue;
    if (bytes < 0) {
      out.clear();
      return status_of(errno);
    }
    if (bytes == 0) break;
    have += static_cast<size_t>(bytes);
  }
  out.resize(have);
  return DiskStatus::kOk;
}

// Gives a new directory its owner, and syncs its parent. Otherwise, it could disappear after a
// power failure. Returns false on failure.
bool settle_in_parent(int directory_fd) {
  const int parent = openat(directory_fd, "..", O_RDONLY | O_DIRECTORY | O_CLOEXEC);
  const bool synced = parent >= 0 && give_to_owner_of(parent, directory_fd) && fsync(parent) == 0;
  if (parent >= 0) close(parent);
  return synced;
}

}  // namespace

std::unique_ptr<PosixDisk> PosixDisk::open(Loop& loop, const std::string& directory,
                                           std::string& error) {
  const bool created = mkdir(directory.c_str(), 0700) == 0;
  if (!created && errno != EEXIST) {
    const bool has_no_parent = errno == ENOENT;
    error = errno_text(fmt::format("--data: cannot create the directory {}", directory));
    if (has_no_parent) {
      error += ". Create the directory above it first, or check whether its disk is mounted";
    }
    return nullptr;
  }
  const int fd =
      ::open(directory.c_str(), O_RDONLY | O_DIRECTORY | O_CLOEXEC | (created ? O_NOFOLLOW : 0));
  if (fd < 0 || faccessat(fd, ".", R_OK | W_OK | X_OK, AT_EACCESS) != 0) {
    error = errno_text(fmt::format("--data: cannot use the directory {}", directory));
    if (fd >= 0) close(fd);
    return nullptr;
  }
  if (created && !settle_in_parent(fd)) {
    error = errno_text(fmt::format("cannot sync the parent of the data directory {}", directory));
    close(fd);
    return nullptr;
  }
  const int event_fd = eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK);
  if (event_fd < 0) {
    error = errno_text("cannot create an eventfd");
    close(fd);
    return nullptr;
  }
  std::unique_ptr<PosixDisk> disk(new PosixDisk(loop, directory, fd, event_fd));
  try {
    for (size_t i = 0; i < kWorkerCount; ++i)
      disk->workers_.emplace_back(&PosixDisk::work, disk.get());
  } catch (const std::system_error& failure) {
    error = fmt::format("cannot start a thread: {}", failure.what());
    return nullptr;
  }
  return disk;
}

PosixDisk::PosixDisk(Loop& loop, std::string directory, int directory_fd, int event_fd)
    : loop_(loop),
      directory_(std::move(directory)),
      directory_fd_(directory_fd),
      event_fd_(event_fd),
      watch_(directory_, directory_fd) {
  loop_.watch(event_fd_, EPOLLIN, *this);
}

void PosixDisk::stop() {
  {
    const std::lock_guard lock(mutex_);
    stopping_ = true;
  }
  work_available_.notify_all();
  for (std::thread& worker : workers_) worker.join();
  workers_.clear();
  done_.clear();
}

PosixDisk::~PosixDisk() {
  stop();
  loop_.unwatch(event_fd_, *this);
  for (const auto& [file, fd] : descriptors_) close(fd);
  close(event_fd_);
  if (lock_fd_ >= 0) close(lock_fd_);
  close(directory_fd_);
}

// ---- Blocking calls ----

void PosixDisk::fail_lookup(std::string_view what) {
  if (!has_lookup_error_.exchange(true)) lookup_error_ = what;
}

std::vector<std::string> PosixDisk::list() {
  Listing listing = list_entries(directory_fd_, ".", S_IFREG);
  if (!listing.error.empty()) fail_lookup(listing.error);
  std::erase(listing.names, kLockFile);
  return std::move(listing.names);
}

std::optional<uint64_t> PosixDisk::size(std::string_view file) {
  struct stat status {};
  if (fstatat(directory_fd_, std::string(file).c_str(), &status, 0) == 0) {
    return static_cast<uint64_t>(status.st_size);
  }
  if (errno != ENOENT) fail_lookup(errno_text(fmt::format("stat of {} failed", file)));
  return std::nullopt;
}

DiskStatus PosixDisk::read(std::string_view file, uint64_t offset, size_t length,
                           std::string& out) {
  out.clear();
  const int fd = openat(directory_fd_, std::string(file).c_str(), O_RDONLY | O_CLOEXEC);
  if (fd < 0) return status_of(errno);
  watch_.on_opened(file, fd);
  const DiskStatus status = read_at(fd, offset, length, out);
  close(fd);
  return status;
}

bool PosixDisk::lock() {
  if (lock_fd_ >= 0) return true;
  std::string name(kLockFile);
  int fd = openat(directory_fd_, name.c_str(), O_RDWR | O_CREAT | O_EXCL | O_CLOEXEC, 0600);
  const bool is_new = fd >= 0;
  if (!is_new && errno == EEXIST) fd = openat(directory_fd_, name.c_str(), O_RDWR | O_CLOEXEC);
  const auto fail = [&] {
    const int code = errno;
    lock_failure_ = {code == EWOULDBLOCK, std::generic_category().message(code)};
    if (code == EACCES) lock_failure_.error += fmt::format(" (check who owns {})", name);
    if (has_lookup_error_) lock_failure_ = {false, lookup_error_};
    if (fd >= 0) close(fd);
    return false;
  };
  if (is_new && !give_to_owner_of(directory_fd_, fd)) return fail();
  if (fd < 0 || flock(fd, LOCK_EX | LOCK_NB) != 0) return fail();
  // A process that was killed may have left data in the page cache without syncing it. Recovery
  // would read this data and treat it as durable, although it would be lost in a power failure. So
  // sync all files first.
  for (const std::string& file : list()) {
    if (!is_own_file(file)) continue;
    name = file;
    const int each = openat(directory_fd_, file.c_str(), O_RDWR | O_CLOEXEC);
    if (each < 0) return fail();
    const int code = fsync(each) == 0 ? 0 : errno;
    // After a failed sync, Linux keeps the pages and calls them clean. Drop them, so that recovery
    // reads what is on the disk.
    posix_fadvise(each, 0, 0, POSIX_FADV_DONTNEED);
    close(each);
    errno = code;
    if (code != 0) return fail();
  }
  if (has_lookup_error_ || fsync(directory_fd_) != 0) return fail();
  lock_fd_ = fd;
  watch_.on_opened(kLockFile, fd);
  return true;
}

std::string PosixDisk::find_lost_file() {
  {
    const std::lock_guard lock(mutex_);
    if (!std::exchange(is_checking_files_, true)) {
      operations_.push_back({.kind = Kind::kCheckFiles, .token = 0, .file = {}, .to = {}});
    }
  }
  work_available_.notify_one();
  return watch_.lost_file();
}

uint64_t PosixDisk::free_bytes() {
  struct statvfs status {};
  if (TEMP_FAILURE_RETRY(fstatvfs(directory_fd_, &status)) != 0 && errno != ENOSYS) {
    fail_lookup(errno_text("statvfs failed"));
    return 0;
  }
  // statfs(2) gives 0 for what a file system does not define, as in a tmpfs without a limit.
  if (status.f_blocks == 0 || status.f_frsize == 0) return kUnknownFreeBytes;
  return static_cast<uint64_t>(status.f_bavail) * status.f_frsize;
}

bool PosixDisk::lacks_inodes() {
  struct statvfs status {};
  // A file system without a fixed number of inodes, such as Btrfs, reports none at all.
  return fstatvfs(directory_fd_, &status) == 0 && status.f_files > 0 && status.f_favail == 0;
}

// ---- Asynchronous operations: the part that runs on the thread of the event loop ----

void PosixDisk::start_read(std::string_view file, uint64_t offset, size_t length, std::string* out,
                           DiskToken token) {
  begin({.kind = Kind::kRead,
         .token = token,
         .file = std::string(file),
         .to = {},
         .offset = offset,
         .length = length,
         .data = nullptr,
         .out = out});
}

void PosixDisk::create(std::string_view file, DiskToken token) {
  begin({.kind = Kind::kCreate, .token = token, .file = std::string(file), .to = {}});
}

void PosixDisk::write(std::string_view file, uint64_t offset, std::span<const std::byte> data,
                      DiskToken token) {
  if (synced_file_ == file) unsynced_bytes_ += data.size();
  Operation operation{.kind = Kind::kWrite,
                      .token = token,
                      .file = std::string(file),
                      .to = {},
                      .offset = offset,
                      .length = data.size(),
                      .data = data.data()};
  if (holds_ && held_write_ == nullptr && data.size() <= kInlineIoBytesMax) {
    const std::lock_guard lock(mutex_);
    if (is_idle(file) && descriptors_.contains(file)) {
      operation.running = true;
      ++unfinished_count_;
      held_write_ = &operations_.emplace_back(std::move(operation));
      return;
    }
  }
  begin(std::move(operation));
}

void PosixDisk::truncate(std::string_view file, uint64_t size, DiskToken token) {
  begin({.kind = Kind::kTruncate,
         .token = token,
         .file = std::string(file),
         .to = {},
         .offset = size});
}

void PosixDisk::sync(std::string_view file, DiskToken token) {
  ++sync_count_;
  const bool small = synced_file_ == file && unsynced_bytes_ <= kInlineIoBytesMax;
  synced_file_ = file;
  unsynced_bytes_ = 0;
  Operation operation{.kind = Kind::kSync, .token = token, .file = std::string(file), .to = {}};
  if (!holds_ || !small || unfinished_count_ > 0) return begin(std::move(operation));
  operation.running = true;
  ++unfinished_count_;
  const std::lock_guard lock(mutex_);
  held_sync_ = &operations_.emplace_back(std::move(operation));
}

void PosixDisk::release_held() {
  if (held() == Held::kNothing) return;
  {
    const std::lock_guard lock(mutex_);
    std::exchange(held_write_ != nullptr ? held_write_ : held_sync_, nullptr)->running = false;
  }
  work_available_.notify_one();
}

bool PosixDisk::run_held() {
  Operation& operation = *std::exchange(held_write_ != nullptr ? held_write_ : held_sync_, nullptr);
  DiskStatus status = DiskStatus::kOk;
  const bool still_runs_loop = threads_->block([&] { status = run(operation); });
  finish(operation, status, /*wake_loop=*/!still_runs_loop);
  if (still_runs_loop) deliver();
  return still_runs_loop;
}

void PosixDisk::rename(std::string_view from, std::string_view to, DiskToken token) {
  begin({.kind = Kind::kRename, .token = token, .file = std::string(from), .to = std::string(to)});
}

void PosixDisk::remove(std::string_view file, DiskToken token) {
  begin({.kind = Kind::kRemove, .token = token, .file = std::string(file), .to = {}});
}

void PosixDisk::sync_directory(DiskToken token) {
  ++sync_count_;
  begin({.kind = Kind::kSyncDirectory, .token = token, .file = {}, .to = {}});
}

void PosixDisk::begin(Operation&& operation) {
  ++unfinished_count_;
  {
    const std::lock_guard lock(mutex_);
    operations_.push_back(std::move(operation));
  }
  work_available_.notify_one();
}

void PosixDisk::on_ready(uint32_t /*events*/) {
  uint64_t count = 0;
  CHECK(::read(event_fd_, &count, sizeof(count)) == sizeof(count) || errno == EAGAIN, "{}",
        errno_text("read"));
  // A worker thread has completed an operation, and has woken the event loop to report it.
  deliver();
}

bool PosixDisk::deliver() {
  bool any = false;
  for (;;) {
    {
      const std::lock_guard lock(mutex_);
      delivering_.swap(done_);
      loop_woken_ = false;
    }
    if (delivering_.empty()) return any;
    any = true;
    unfinished_count_ -= delivering_.size();
    for (const Done& done : delivering_) report(done.token, done.status);
    delivering_.clear();
  }
}

// ---- Asynchronous operations: the part that runs on the worker threads ----

void PosixDisk::work() {
  std::unique_lock lock(mutex_);
  for (;;) {
    Operation* operation = nullptr;
    work_available_.wait(
        lock, [&] { return stopping_ || (operation = next_runnable_operation()) != nullptr; });
    if (stopping_) return;
    operation->running = true;
    lock.unlock();
    const DiskStatus status = run(*operation);
    finish(*operation, status, /*tell=*/true);
    lock.lock();
  }
}

// Marks `operation` as done, and queues its `status` for the event loop to report. If `wake_loop`
// is true, also wakes the event loop.
void PosixDisk::finish(Operation& operation, DiskStatus status, bool wake_loop) {
  bool more = false;
  {
    const std::lock_guard lock(mutex_);
    // Add our result to the queue before releasing the lock. Otherwise, the next operation on this
    // file could finish and add its result first.
    if (operation.kind == Kind::kCheckFiles) {
      is_checking_files_ = false;
      wake_loop = false;
    } else {
      done_.push_back({operation.token, status});
    }
    operation.done = true;
    while (!operations_.empty() && operations_.front().done) operations_.pop_front();
    more = !operations_.empty();
    wake_loop = wake_loop && !loop_woken_;
    loop_woken_ = loop_woken_ || wake_loop;
  }
  const uint64_t one = 1;
  if (wake_loop) {
    CHECK(::write(event_fd_, &one, sizeof(one)) == sizeof(one), "{}", errno_text("write"));
  }
  if (more) work_available_.notify_one();
}

// Returns the first operation that can start now, or null if there is none.
// REQUIRES: mutex_ is locked.
PosixDisk::Operation* PosixDisk::next_runnable_operation() {
  const auto affects_directory = [](const Operation& operation) {
    return operation.kind == Kind::kCreate || operation.kind == Kind::kRename ||
           operation.kind == Kind::kRemove || operation.kind == Kind::kSyncDirectory ||
           operation.kind == Kind::kCheckFiles;
  };
  const auto share_file = [](const Operation& a, const Operation& b) {
    return (!a.file.empty() && (a.file == b.file || a.file == b.to)) ||
           (!a.to.empty() && (a.to == b.file || a.to == b.to));
  };
  for (size_t i = 0; i < operations_.size(); ++i) {
    Operation& operation = operations_[i];
    if (operation.running || operation.done) continue;
    // This call must wait if an earlier, unfinished call uses the same file, or if both calls
    // operate on the directory.
    bool held_up = false;
    for (size_t before = 0; before < i && !held_up; ++before) {
      const Operation& other = operations_[before];
      held_up = !other.done && (share_file(operation, other) ||
                                (affects_directory(operation) && affects_directory(other)));
    }
    if (!held_up) return &operation;
  }
  return nullptr;
}

// Returns true if there is no unfinished operation on `file`.
// REQUIRES: mutex_ is locked.
bool PosixDisk::is_idle(std::string_view file) const {
  return std::none_of(operations_.begin(), operations_.end(), [&](const Operation& operation) {
    return !operation.done && (operation.file == file || operation.to == file);
  });
}

DiskStatus PosixDisk::run(const Operation& operation) {
  if (has_lookup_error_) return DiskStatus::kIoError;
  switch (operation.kind) {
    case Kind::kCreate: {
      const int fd = open_patiently(operation.file, O_CREAT | O_EXCL);
      if (fd < 0) return status_of(errno);
      if (!give_to_owner_of(directory_fd_, fd)) {
        const DiskStatus status = status_of(errno);
        close(fd);
        unlinkat(directory_fd_, operation.file.c_str(), 0);
        return status;
      }
      watch_.on_opened(operation.file, fd);
      const std::lock_guard lock(mutex_);
      descriptors_[operation.file] = fd;
      return DiskStatus::kOk;
    }
    case Kind::kRename: {
      const int result =
          renameat(directory_fd_, operation.file.c_str(), directory_fd_, operation.to.c_str());
      if (result != 0) return status_of(errno);
      watch_.on_renamed(operation.file, operation.to);
      forget_descriptor(operation.to);
      const std::lock_guard lock(mutex_);
      const auto moved = descriptors_.extract(operation.file);
      if (!moved.empty()) descriptors_[operation.to] = moved.mapped();
      return DiskStatus::kOk;
    }
    case Kind::kRemove:
      watch_.on_removed(operation.file);
      forget_descriptor(operation.file);
      return status_of_call(unlinkat(directory_fd_, operation.file.c_str(), 0));
    case Kind::kSyncDirectory: return status_of_call(fsync(directory_fd_));
    case Kind::kCheckFiles: watch_.check(); return DiskStatus::kOk;
    case Kind::kRead:
    case Kind::kWrite:
    case Kind::kTruncate:
    case Kind::kSync: break;
  }
  const int fd = descriptor(operation.file);
  if (fd < 0) return status_of(errno);
  switch (operation.kind) {
    case Kind::kRead: return read_at(fd, operation.offset, operation.length, *operation.out);
    case Kind::kWrite: {
      const DiskStatus status = write_at(fd, operation.offset, operation.data, operation.length);
      if (status != DiskStatus::kOk) return status;
      if (operation.length > 0)
        watch_.on_written(operation.file, operation.offset + operation.length);
      if (operation.length <= kInlineIoBytesMax) return status;
      return begin_writeback(fd, operation.offset, operation.length);
    }
    case Kind::kTruncate:
      watch_.before_truncate(operation.file, operation.offset);
      return status_of_call(ftruncate(fd, static_cast<off_t>(operation.offset)));
    default: return status_of_call(fdatasync(fd));
  }
}

DiskStatus PosixDisk::write_at(int fd, uint64_t offset, const std::byte* data, size_t length) {
  size_t written = 0;
  while (written < length) {
    const ssize_t bytes =
        pwrite(fd, data + written, length - written, static_cast<off_t>(offset + written));
    if (bytes < 0 && errno == EINTR) continue;
    if (bytes < 0) return status_of(errno);
    if (bytes == 0) return DiskStatus::kIoError;
    written += static_cast<size_t>(bytes);
  }
  return DiskStatus::kOk;
}

// A lack of descriptors or memory passes, so this waits like a slow disk.
int PosixDisk::open_patiently(const std::string& file, int flags) {
  for (;; std::this_thread::sleep_for(kOpenRetryDelay)) {
    const int fd = openat(directory_fd_, file.c_str(), flags | O_RDWR | O_CLOEXEC, 0600);
    const bool passes = errno == EMFILE || errno == ENFILE || errno == ENOMEM || errno == EINTR;
    if (fd >= 0 || !passes) return fd;
    const std::lock_guard lock(mutex_);
    if (stopping_) return fd;
  }
}

int PosixDisk::descriptor(const std::string& file) {
  {
    const std::lock_guard lock(mutex_);
    const auto known = descriptors_.find(file);
    if (known != descriptors_.end()) return known->second;
  }
  const int fd = open_patiently(file, 0);
  if (fd < 0) return fd;
  watch_.on_opened(file, fd);
  std::vector<int> unused;
  std::unique_lock lock(mutex_);
  descriptors_[file] = fd;
  for (auto each = descriptors_.begin();
       each != descriptors_.end() && descriptors_.size() > kDescriptorsMax;) {
    if (is_idle(each->first)) {
      unused.push_back(each->second);
      each = descriptors_.erase(each);
    } else {
      ++each;
    }
  }
  lock.unlock();
  for (const int each : unused) close(each);
  return fd;
}

void PosixDisk::forget_descriptor(const std::string& file) {
  std::unique_lock lock(mutex_);
  const auto known = descriptors_.extract(file);
  // Closing a deleted file waits for the disk, and the event loop needs the mutex.
  lock.unlock();
  if (!known.empty()) close(known.mapped());
}

}  // namespace tally
