#include "net/system/loop_threads.h"

#include "core/check.h"

namespace tally {

void LoopThreads::run(const std::function<bool()>& turn) {
  driver_ = std::this_thread::get_id();
  std::thread other([&] { drive(turn); });
  drive(turn);
  other.join();
}

void LoopThreads::drive(const std::function<bool()>& turn) {
  const std::thread::id self = std::this_thread::get_id();
  std::unique_lock lock(mutex_);
  while (!ended_) {
    if (driver_ != self) {
      stand_by(lock);
      continue;
    }
    lock.unlock();
    const bool goes_on = turn();
    lock.lock();
    if (driver_ != self || goes_on) continue;
    ended_ = true;
    changed_.notify_all();
  }
}

// The thread that runs the event loop can get stuck in a blocking call. The standby thread calls
// this function repeatedly to check for that, and takes over the loop if necessary.
void LoopThreads::stand_by(std::unique_lock<std::mutex>& lock) {
  standing_by_ = true;
  const uint64_t before = away_count_;
  const bool was_away = away_;
  changed_.wait_for(lock, patience_, [&] { return ended_; });
  if (was_away && away_ && away_count_ == before) {
    // The other thread has been stuck in a blocking call for too long. Make the current thread run
    // the event loop instead, so that the node keeps answering.
    driver_ = std::this_thread::get_id();
    away_ = false;
  } else if (away_count_ == before) {
    // This thread's job is to take over if the event loop hangs in a blocking call. There have been
    // no such calls lately. So stop polling, and sleep until one begins.
    sleeps_ = true;
    changed_.wait(lock, [&] { return ended_ || away_; });
    sleeps_ = false;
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
    CHECK(standing_by_ && !away_);
    away_ = true;
    ++away_count_;
    wake = sleeps_;
  }
  if (wake) changed_.notify_all();
  block();
  const std::lock_guard lock(mutex_);
  if (driver_ != std::this_thread::get_id()) return false;
  away_ = false;
  return true;
}

}  // namespace tally
