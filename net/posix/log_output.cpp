#include "net/posix/log_output.h"

#include <poll.h>
#include <sys/stat.h>
#include <unistd.h>

#include <chrono>
#include <condition_variable>
#include <mutex>
#include <string>
#include <thread>
#include <utility>

namespace tally {
namespace {

constexpr size_t kQueuedBytesMax = size_t{256} << 10;
// After a failed write, for example to a full disk, the thread tries again after this time.
constexpr auto kRetryDelay = std::chrono::milliseconds(200);

// Waiting this long for the thread keeps a line ahead of what follows it, such as an answer or a
// crash. Nobody waits while earlier lines are still queued.
constexpr auto kWaitMax = std::chrono::milliseconds(20);

bool is_file(int fd) {
  struct stat status {};
  return fstat(fd, &status) == 0 && S_ISREG(status.st_mode);
}

}  // namespace

struct LogOutput::Queue {
  void work() {
    std::unique_lock lock(mutex);
    for (;;) {
      changed.wait(lock, [&] { return ending || !bytes.empty(); });
      if (bytes.empty()) break;
      const std::string copy = bytes;
      lock.unlock();
      const ssize_t count = ::write(STDERR_FILENO, copy.data(), copy.size());
      lock.lock();
      if (count > 0) {
        bytes.erase(0, static_cast<size_t>(count));
        changed.notify_all();
      } else if (changed.wait_for(lock, kRetryDelay, [&] { return ending; })) {
        break;
      }
    }
    ended = true;
    changed.notify_all();
  }

  std::mutex mutex;  // protects the members below
  std::condition_variable changed;
  std::string bytes;  // not written yet
  bool ending = false;
  bool ended = false;
};

bool LogOutput::write(std::string_view lines) {
  if (queue_ == nullptr && !is_file(STDERR_FILENO)) {
    pollfd ready{STDERR_FILENO, POLLOUT, 0};
    return poll(&ready, 1, 0) == 1 && (ready.revents & POLLOUT) != 0 &&
           ::write(STDERR_FILENO, lines.data(), lines.size()) == static_cast<ssize_t>(lines.size());
  }
  if (queue_ == nullptr) {
    queue_ = std::make_shared<Queue>();
    std::thread([queue = queue_] { queue->work(); }).detach();
  }
  std::unique_lock lock(queue_->mutex);
  if (queue_->bytes.size() + lines.size() > kQueuedBytesMax) return false;
  const bool was_idle = queue_->bytes.empty();
  queue_->bytes += lines;
  queue_->changed.notify_all();
  if (was_idle) queue_->changed.wait_for(lock, kWaitMax, [&] { return queue_->bytes.empty(); });
  return true;
}

void LogOutput::flush() {
  const std::shared_ptr<Queue> queue = std::exchange(queue_, nullptr);
  if (queue == nullptr) return;
  std::unique_lock lock(queue->mutex);
  queue->ending = true;
  queue->changed.notify_all();
  queue->changed.wait_for(lock, std::chrono::seconds(1), [&] { return queue->ended; });
}

}  // namespace tally
