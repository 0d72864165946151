// A worker looks at its flag before it takes the lock, and can miss the request to stop.
#include <atomic>
#include <condition_variable>

#include "tools/flaky/cpp/harmless.h"

std::mutex mutex;
std::condition_variable changed;
std::atomic<bool> stopping = false;

void serve() {
  if (kFixed) {
    std::unique_lock lock(mutex);
    changed.wait(lock, [] { return stopping.load(); });
    return;
  }
  while (!stopping) {              // guilty
    std::unique_lock lock(mutex);  // guilty
    changed.wait(lock);            // guilty
  }
}

void stop() {
  std::lock_guard lock(mutex);  // guilty
  stopping = true;              // guilty
  changed.notify_all();         // guilty
}

int main() {
  Harmless harmless;
  for (int i = 0; i < 3; ++i) {
    stopping = false;
    std::thread worker(serve);
    stop();
    worker.join();
  }
}
