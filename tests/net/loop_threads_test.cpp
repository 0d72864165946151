// Tests LoopThreads, with which two threads share one event loop. The threads must never run the
// loop at the same time. If the thread that runs the loop blocks for long, the other thread must
// take over soon.
#include "net/posix/loop_threads.h"

#include <gtest/gtest.h>

#include <atomic>
#include <chrono>
#include <set>

#include "net/posix/loop.h"

namespace tally {
namespace {

using std::chrono::milliseconds;

TEST(LoopThreads, TheLoopStaysOnOneThreadDuringShortBlockingCalls) {
  LoopThreads threads(std::chrono::seconds(10));
  std::set<std::thread::id> loop_thread_ids;
  int turns = 0;
  threads.run([&] {
    loop_thread_ids.insert(std::this_thread::get_id());
    if (threads.may_block()) {
      EXPECT_TRUE(threads.block([] { std::this_thread::sleep_for(milliseconds(1)); }));
      ++turns;
    }
    return turns < 20;
  });
  EXPECT_EQ(turns, 20);
  EXPECT_EQ(loop_thread_ids.size(), 1U);
}

// If the thread that runs the event loop blocks, a second thread must take over. Otherwise, this
// test hangs.
TEST(LoopThreads, TheOtherThreadTakesOverDuringALongBlockingCall) {
  constexpr milliseconds kTakeoverDelay(5);
  LoopThreads threads(kTakeoverDelay);
  // When the first thread blocks, a second thread takes over the event loop. This counts the
  // iterations that the second thread runs.
  std::atomic<int> second_thread_turns = 0;
  std::atomic<bool> has_unblocked = false;
  bool has_blocked = false;
  bool is_in_loop = false;
  Time blocked_at;
  Time taken_over_at;
  std::thread::id blocked_thread;
  threads.run([&] {
    EXPECT_FALSE(std::exchange(is_in_loop, true));
    if (!has_blocked) {
      if (threads.may_block()) {
        has_blocked = true;
        blocked_thread = std::this_thread::get_id();
        blocked_at = monotonic_now();
        is_in_loop = false;
        const bool still_runs_loop = threads.block([&] {
          // Stay blocked until the other thread has run the event loop three times.
          while (second_thread_turns < 3) std::this_thread::sleep_for(milliseconds(1));
        });
        EXPECT_FALSE(still_runs_loop);
        has_unblocked = true;
        // It does not matter what we return here, because another thread now runs the event loop
        // and decides when to stop.
        return false;
      }
    } else {
      EXPECT_NE(std::this_thread::get_id(), blocked_thread);
      if (second_thread_turns == 0) taken_over_at = monotonic_now();
      // The thread that started the event loop stays blocked until the second thread has run three
      // iterations.
      const bool first_thread_is_blocked = second_thread_turns < 3;
      if (first_thread_is_blocked) {
        // While one thread is blocked, the other must not be allowed to block too, or no thread
        // would run the event loop.
        EXPECT_FALSE(threads.may_block());
      }
      ++second_thread_turns;
    }
    is_in_loop = false;
    return !has_unblocked || !threads.may_block();  // end when the blocked thread is back
  });
  EXPECT_GE(second_thread_turns, 3);
  EXPECT_GE(taken_over_at - blocked_at, kTakeoverDelay);
  EXPECT_LT(taken_over_at - blocked_at, milliseconds(1000));
}

// Lets a thread sleep until another thread sets `flag`.
void wait_for(const std::atomic<bool>& flag) {
  while (!flag) std::this_thread::sleep_for(milliseconds(1));
}

// Checks that run() returns only after both threads have finished, even if one is still in a slow
// call when the event loop ends.
TEST(LoopThreads, RunWaitsForABlockedThreadBeforeReturning) {
  LoopThreads threads(milliseconds(2));
  const std::thread::id first = std::this_thread::get_id();
  std::atomic<bool> taken_over = false;  // the second thread runs the loop
  std::atomic<bool> given_back = false;  // after that, the first thread runs it again
  std::atomic<bool> returned = false;
  bool second_has_blocked = false;
  threads.run([&] {
    const bool is_first = std::this_thread::get_id() == first;
    if (second_has_blocked) {
      EXPECT_TRUE(is_first);
      given_back = true;
      // The first thread ends the event loop while the second is still blocked.
      return false;
    }
    if (!is_first) taken_over = true;
    if (!threads.may_block()) return true;
    if (is_first) {
      // The first thread blocks, so the second takes over the event loop.
      EXPECT_FALSE(threads.block([&] { wait_for(taken_over); }));
    } else {
      // Now block the second thread, so that the first thread has to run the event loop again.
      second_has_blocked = true;
      EXPECT_FALSE(threads.block([&] {
        wait_for(given_back);
        std::this_thread::sleep_for(milliseconds(50));
        returned = true;
      }));
    }
    return true;
  });
  // Check that run() waited for the blocked thread. A thread that outlived run() could use
  // destroyed objects.
  EXPECT_TRUE(returned);
}

}  // namespace
}  // namespace tally
