#include "net/posix/loop_threads.h"

#include "core/check.h"

namespace tally {

void LoopThreads::run(const std::function<bool()>& turn, const std::function<void()>& on_end) {
  driver_ = std::this_thread::get_id();
  std::thread other([&] { drive(turn, on_end); });
  drive(turn, on_end);
  other.join();
}

void LoopThreads::drive(const std::function<bool()>& turn, const std::function<void()>& on_end) {
  const std::thread::id self = std::this_thread::get_id();
  std::unique_lock lock(mutex_);
  while (!ended_) {
    if (driver_ != self) {
      stand_by(lock);
      continue;
    }
    lock.unlock();
    const bool should_continue = turn();
    lock.lock();
    if (driver_ != self || should_continue) continue;
    ended_ = true;
    if (on_end) on_end();
    changed_.notify_all();
  }
}

// The thread that runs the event loop can get stuck in a blocking call. The standby thread calls
// this function repeatedly to check for that, and takes over the loop if necessary.
void LoopThreads::stand_by(std::unique_lock<std::mutex>& lock) {
  standing_by_ = true;
  const uint64_t before = blocking_call_count_;
  const bool was_in_blocking_call = in_blocking_call_;
  changed_.wait_for(lock, check_interval_, [&] { return ended_; });
  if (was_in_blocking_call && in_blocking_call_ && blocking_call_count_ == before) {
    // The other thread has been stuck in a blocking call for too long. Make the current thread run
    // the event loop instead, so that the node keeps answering.
    driver_ = std::this_thread::get_id();
    in_blocking_call_ = false;
  } else if (blocking_call_count_ == before) {
    // This thread's job is to take over if the event loop hangs in a blocking call. There have been
    // no such calls lately. So stop polling, and sleep until one begins.
    standby_is_asleep_ = true;
    changed_.wait(lock, [&] { return ended_ || in_blocking_call_; });
    standby_is_asleep_ = false;
  }
  standing_by_ = false;
}

bool LoopThreads::may_block() {
  const std::lock_guard lock(mutex_);
  return standing_by_;
}

bool LoopThreads::block(const std::function<void()>& block) {
  bool wake = false;
  {
    const std::lock_guard lock(mutex_);
    CHECK(standing_by_ && !in_blocking_call_);
    in_blocking_call_ = true;
    ++blocking_call_count_;
    wake = standby_is_asleep_;
  }
  if (wake) changed_.notify_all();
  block();
  const std::lock_guard lock(mutex_);
  if (driver_ != std::this_thread::get_id()) return false;
  in_blocking_call_ = false;
  return true;
}

}  // namespace tally
