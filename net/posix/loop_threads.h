// LoopThreads: lets two threads share one event loop, so that a long blocking call does not stop
// the loop.
//
// At any time, only one of the two threads runs the event loop. This thread can execute a blocking
// call, such as a disk sync, with block(). If the call takes too long, the other thread takes over
// the event loop. The advantage over a worker thread is that short calls, which are the most
// frequent ones, need no context switch.
//
// This class only decides which thread runs the event loop. It does not protect the data of the
// loop with locks. So after a thread has lost the loop, it must not access this data any more.
#pragma once

#include <condition_variable>
#include <cstdint>
#include <functional>
#include <mutex>
#include <thread>

#include "core/types.h"

namespace tally {

class LoopThreads {
 public:
  // The event loop can get stuck in a blocking call. A second thread checks for this at intervals
  // of `check_interval`. If two checks in a row find the same call still running, it takes over the
  // loop.
  explicit LoopThreads(Duration check_interval) : check_interval_(check_interval) {}

  // Runs the event loop: calls `turn` for each iteration, until it returns false. If the thread
  // gets stuck in a blocking call, a second thread continues the loop. Returns when both have
  // finished.
  // `on_end` is called after the last turn, while the other thread may still be blocked.
  void run(const std::function<bool()>& turn, const std::function<void()>& on_end = {});

  // Runs `block`, a function that may block, such as a disk sync. If it takes too long, another
  // thread takes over the event loop and this function returns false. The caller must then not
  // touch the loop's data.
  // REQUIRES: called from inside run().
  // REQUIRES: may_block() returns true.
  bool block(const std::function<void()>& block);
  // Returns true if a second thread is ready to take over the event loop. Only then may the calling
  // thread make a blocking call.
  // REQUIRES: called from the callback that was passed to run().
  bool may_block();

 private:
  void drive(const std::function<bool()>& turn, const std::function<void()>& on_end);
  void stand_by(std::unique_lock<std::mutex>& lock);

  const Duration check_interval_;
  std::mutex mutex_;  // protects all members below
  std::condition_variable changed_;
  std::thread::id driver_;            // the thread that runs the event loop
  bool in_blocking_call_ = false;     // the thread `driver_` is inside block()
  uint64_t blocking_call_count_ = 0;  // how often block() was called
  bool standing_by_ = false;          // the other thread is inside stand_by()
  bool standby_is_asleep_ = false;    // the other thread sleeps until the next call of block()
  bool ended_ = false;                // `turn` has returned false
};

}  // namespace tally
