#include "net/posix/posix_platform.h"

#include <fcntl.h>
#include <sys/random.h>
#include <sys/stat.h>
#include <sys/utsname.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <atomic>
#include <cerrno>
#include <chrono>
#include <cstdlib>
#include <system_error>
#include <thread>

#include "core/check.h"
#include "net/posix/list_entries.h"
#include "net/posix/posix_disk.h"
#include "net/tls/openssl_credentials.h"

namespace tally {
namespace {

// How often a standby thread checks whether the event loop is stuck in a disk operation. If two
// checks in a row find the same one, the standby thread runs the loop, so that heartbeats continue.
constexpr Duration kStuckCheckInterval = std::chrono::milliseconds(10);
// No file that read_file() is meant for comes near this size, but /dev/zero has no end.
constexpr size_t kFileBytesMax = size_t{64} << 20;

std::string error_text(int code) { return std::generic_category().message(code); }

// Looks up a name in a thread of its own, which wakes the event loop by closing a pipe.
class Lookup final : public Pending, private Watcher {
 public:
  // Takes over both `ends` of the pipe.
  Lookup(Loop& loop, std::array<int, 2> ends, const HostAndPort& name,
         std::function<void(Resolved)> callback)
      : loop_(loop), fd_(ends[0]), callback_(std::move(callback)) {
    loop_.watch(fd_, 0, *this);
    try {
      std::thread([shared = shared_, name, end = ends[1]] {
        shared->resolved = look_up(name);
        shared->done = true;
        close(end);
      }).detach();
    } catch (const std::system_error& error) {
      shared_->resolved.error = fmt::format("cannot start a thread: {}", error.what());
      shared_->done = true;
      close(ends[1]);
    }
  }
  ~Lookup() override { stop(); }

 private:
  struct Shared {
    std::atomic<bool> done = false;  // the thread no longer accesses `resolved`
    Resolved resolved;
  };

  void stop() {
    if (fd_ < 0) return;
    loop_.unwatch(fd_, *this);
    close(std::exchange(fd_, -1));
  }
  void on_ready(uint32_t /*events*/) override {
    CHECK(shared_->done);
    stop();
    std::exchange(callback_, nullptr)(std::move(shared_->resolved));
  }

  Loop& loop_;
  int fd_;
  std::function<void(Resolved)> callback_;
  const std::shared_ptr<Shared> shared_ = std::make_shared<Shared>();
};

FileContent::Status file_status_of(int code) {
  if (code == ENOENT || code == ENOTDIR) return FileContent::Status::kNotFound;
  return code == EISDIR ? FileContent::Status::kIsDirectory : FileContent::Status::kFailed;
}

}  // namespace

uint64_t random_word() {
  uint64_t bits = 0;
  while (getrandom(&bits, sizeof(bits), 0) != sizeof(bits)) {
    CHECK(errno == EINTR, "{}", errno_text("getrandom"));
  }
  return bits;
}

class PosixPlatform::Timer final : public Pending {
 public:
  Timer(PosixPlatform& platform, TimerKey key) : platform_(platform), key_(std::move(key)) {}
  ~Timer() override { platform_.timers_.erase(key_); }

 private:
  PosixPlatform& platform_;
  const TimerKey key_;
};

PosixPlatform::PosixPlatform() : threads_(kStuckCheckInterval) {
  sockets_.clients_loop.nest(sockets_.loop);
}

Duration PosixPlatform::wall_time() { return std::chrono::system_clock::now().time_since_epoch(); }

Loop& PosixPlatform::loop_for(Poll which) {
  return which == Poll::kAll && sockets_.has_clients ? sockets_.clients_loop : sockets_.loop;
}

bool PosixPlatform::poll(Time deadline, Poll which) {
  if (!timers_.empty()) deadline = std::min(deadline, timers_.begin()->first.first);
  // A timer that is set during this poll waits for the next one.
  const uint64_t set_before = timer_count_;
  bool any = loop_for(which).turn(deadline);
  while (!timers_.empty()) {
    const auto [time, number] = timers_.begin()->first;
    if (number >= set_before || time > now()) break;
    timers_.extract(timers_.begin()).mapped()();
    any = true;
  }
  return any;
}

bool PosixPlatform::has_pending_events(Poll which) {
  return (!timers_.empty() && timers_.begin()->first.first <= now()) ||
         loop_for(which).has_pending_events();
}

std::unique_ptr<Pending> PosixPlatform::call_at(Time time, std::function<void()> callback) {
  const TimerKey key(time, timer_count_++);
  timers_.emplace(key, std::move(callback));
  return std::make_unique<Timer>(*this, key);
}

std::unique_ptr<Pending> PosixPlatform::resolve(const HostAndPort& name,
                                                std::function<void(Resolved)> callback) {
  std::array<int, 2> ends{};
  if (pipe2(ends.data(), O_CLOEXEC | O_NONBLOCK) != 0) {
    return call_at(Time::min(), [callback, error = error_text(errno)] { callback({{}, error}); });
  }
  return std::make_unique<Lookup>(sockets_.loop, ends, name, std::move(callback));
}

std::unique_ptr<TlsCredentials> PosixPlatform::make_credentials(const std::string& directory,
                                                                const std::string& cluster,
                                                                NodeId self) {
  return std::make_unique<OpenSslCredentials>(*this, directory, cluster, self);
}

FileContent PosixPlatform::read_file(const std::string& path) {
  FileContent file;
  const int fd = open(path.c_str(), O_RDONLY | O_CLOEXEC);
  int code = fd < 0 ? errno : 0;
  while (code == 0) {
    std::array<char, 16384> part{};
    const ssize_t count = read(fd, part.data(), part.size());
    if (count == 0) break;
    if (count < 0 && errno != EINTR) code = errno;
    if (count > 0) file.bytes.append(part.data(), static_cast<size_t>(count));
    if (file.bytes.size() > kFileBytesMax) code = EFBIG;
  }
  if (fd >= 0) close(fd);
  if (code == 0) return file;
  return {
      .status = file_status_of(code), .bytes = std::move(file.bytes), .error = error_text(code)};
}

FileContent PosixPlatform::read_file_part(const std::string& path, uint64_t offset, size_t length) {
  FileContent file{.bytes = std::string(length, '\0')};
  // O_NONBLOCK, because opening a pipe would wait for a writer.
  const int fd = open(path.c_str(), O_RDONLY | O_CLOEXEC | O_NONBLOCK);
  const ssize_t count =
      fd < 0 ? -1 : pread(fd, file.bytes.data(), length, static_cast<off_t>(offset));
  const int code = errno;
  if (fd >= 0) close(fd);
  if (count < 0) {
    return {.status = file_status_of(code),
            .error = code == ESPIPE ? "it is a pipe, not a regular file" : error_text(code)};
  }
  file.bytes.resize(static_cast<size_t>(count));
  return file;
}

Listing PosixPlatform::list_directories(const std::string& path) {
  return list_entries(AT_FDCWD, path, S_IFDIR);
}

OpenedDirectory PosixPlatform::open_directory(const std::string& path) {
  std::string error;
  std::unique_ptr<PosixDisk> disk = PosixDisk::open(sockets_.loop, path, error);
  if (disk != nullptr) disk->set_threads(threads_);
  return {std::move(disk), error};
}

ProcessInfo PosixPlatform::process_info() {
  utsname system{};
  uname(&system);
  const std::string status = read_file("/proc/self/status").bytes;
  const auto bytes_of = [&](std::string_view label) -> uint64_t {
    const size_t at = status.find(label);
    if (at == std::string::npos) return 0;
    return 1024 * std::strtoull(status.c_str() + at + label.size(), nullptr, 10);
  };
  return {static_cast<uint64_t>(getpid()),
          fmt::format("{} {} {}", system.sysname, system.release, system.machine),
          bytes_of("\nVmRSS:"), bytes_of("\nVmHWM:")};
}

}  // namespace tally
