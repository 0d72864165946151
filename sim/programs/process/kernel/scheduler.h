// Scheduler chooses a thread, runs it to its next system call, and has that call answered. Only one
// thread runs at a time.
//
// Before each turn, it finds the threads that are ready:
// 1. Timers expire, and what other machines have sent arrives.
// 2. Waiting calls are tried again, the longest wait first. As in the wait queues of Linux, a lock
//    or a connection goes to the longest waiter.
// 3. Each thread takes one signal, the oldest thread first.
// It repeats these steps until they change nothing. Then it chooses among the ready threads (see
// MachineOptions::has_plain_order).
// ThreadQueues leaves out the threads for which these steps would do nothing.
#pragma once

#include <unordered_set>

#include "sim/programs/process/kernel/process.h"

namespace tally::sim::os {

struct Kernel;

// Where the machine waits for a fault. It is thrown out of a call that has had no effect yet.
struct StepStop {
  int tid;
  bool is_before_call;
};

class Scheduler {
 public:
  explicit Scheduler(Kernel& kernel) : kernel_(kernel) {}

  // Runs threads until `until_ns`. Returns when there is more to do.
  int64_t run(int64_t until_ns);
  // The thread that ran last, or 0.
  int last_tid() const { return last_tid_; }
  // Throws Breakdown, and keeps the stack of the thread.
  [[noreturn]] void give_up_at(const Thread& thread, const std::string& what);

  // ---- Calls
  void finish_call(Thread& thread, int64_t result);
  // A waiting call has moved bytes, which may end other waits.
  void note_movement() { ++moved_count_; }
  // No event tells a machine what others do to a shared volume, so it looks again and again.
  void note_wait_for_shared_lock() { waits_for_shared_lock_ = true; }
  void watch_shared_files() { watches_shared_files_ = true; }

  // ---- Polling
  // The current call does real work, so the machine does not poll.
  void note_progress() { idle_call_count_ = 0; }
  // Returns how long a thread pauses that yields now.
  int64_t next_yield_ns(Thread& thread) const;
  // See Machine::is_restless().
  bool is_restless() const;

  // ---- Faults
  // True while the current call may be a step, and has had no effect.
  bool may_take_step() const { return may_take_step_; }
  void forbid_step() { may_take_step_ = false; }
  // Lets run() return after the current call.
  void stop_after_call();
  // See Machine::stall_thread().
  void stall_thread(uint64_t choice);
  void cancel_stall() { calls_until_stall_ = 0; }
  void release_threads();
  // See Machine for these two.
  void mix_threads(int64_t from_ns, uint64_t seed) { mixing_ = {from_ns, seed}; }
  void look_after_turn(std::function<void()> look) { look_ = std::move(look); }

  // ---- The solo. See Machine.
  void stop_after_solo() { stops_after_solo_ = true; }
  std::optional<uint64_t> solo_call_count() const { return solo_call_count_; }

 private:
  int64_t find_ready_threads();
  void try_to_finish(Thread& thread);
  Thread& choose_thread();
  void take_turn(Thread& thread);
  Thread& choose_plainly();
  void park_spinner(Thread& thread);
  void pause_in_loop(Thread& thread);
  int64_t coarse_polling_ns();
  void charge_call(Thread& thread);
  int64_t answer_call(Thread& thread);
  void make_call(Thread& thread);
  void leave_step();
  void stall(Thread& thread);
  Thread* thread_at_step() const;

  Kernel& kernel_;
  int last_tid_ = 0;
  int last_first_tid_ = 0;     // Thread::first_tid of that thread
  uint64_t choice_count_ = 0;  // how often several threads were ready
  struct Mixing {
    int64_t from_ns = kForeverNs;
    uint64_t seed = 0;
  } mixing_;
  std::function<void()> look_;
  uint64_t moved_count_ = 0;
  bool waits_for_shared_lock_ = false;  // since the machine was last idle
  bool watches_shared_files_ = false;   // for good

  int64_t busy_call_count_ = 0;               // since all threads last waited
  int64_t missed_file_count_ = 0;             // since then; different ones
  int64_t idle_call_count_ = 0;               // since then, or since a call made progress
  std::unordered_set<uint64_t> known_calls_;  // see Thread::call_key; a new call is progress
  uint64_t polling_call_count_ = 0;           // of all calls that were slowed down
  uint64_t spin_count_ = 0;                   // of all turns that ended in a spin

  std::optional<uint64_t> solo_call_count_;
  bool stops_after_solo_ = false;

  bool may_take_step_ = false;
  std::optional<StepStop> step_stop_;  // from where run() has returned until its next call
  uint64_t calls_until_stall_ = 0;     // 0 if no stall is due
};

}  // namespace tally::sim::os
