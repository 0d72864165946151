// A connection announces that it is closed before it has left the pool.
#include <atomic>
#include <cstdio>
#include <future>

#include "tools/flaky/cpp/harmless.h"

std::atomic<int> open_connections = 1;

void close_connection(std::promise<void>& closed) {
  std::this_thread::sleep_for(std::chrono::milliseconds(1));  // the peer's answer
  if (kFixed) {
    --open_connections;
    closed.set_value();
    return;
  }
  closed.set_value();  // guilty
  --open_connections;  // guilty
}

int main() {
  Harmless harmless;
  std::promise<void> closed;
  std::future<void> is_closed = closed.get_future();
  std::thread closer(close_connection, std::ref(closed));
  is_closed.wait();                   // guilty
  const int left = open_connections;  // guilty
  closer.join();
  if (left != 0) std::puts("a connection is still open");
  return left != 0;
}
