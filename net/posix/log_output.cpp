#include "net/posix/log_output.h"

#include <unistd.h>

#include <chrono>
#include <condition_variable>
#include <mutex>
#include <string>
#include <system_error>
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
  if (queue_ == nullptr) {
    const auto queue = std::make_shared<Queue>();
    try {
      std::thread([queue] { queue->work(); }).detach();
    } catch (const std::system_error&) {
      return false;
    }
    queue_ = queue;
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
