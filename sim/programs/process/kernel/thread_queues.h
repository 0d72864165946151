// ThreadQueues knows which threads are ready, and which ones the scheduler must look at again. So a
// turn costs the same, however many threads sleep or wait.
//
// Whoever changes what decides whether a thread can run or take a signal must call note_change().
// A needless call does no harm, and changes no run.
#pragma once

#include "sim/programs/process/kernel/process.h"

namespace tally::sim::os {

struct Kernel;

class ThreadQueues {
 public:
  explicit ThreadQueues(Kernel& kernel) : kernel_(kernel) {}

  // These do nothing for threads that have ended.
  void note_change(Thread& thread);
  void note_change(const Process& process);
  // Call this when the thread ends, after end_wait().
  void remove(Thread& thread);

  // ---- Waits
  // REQUIRES: the thread does not wait yet.
  void begin_wait(Thread& thread, Wait how);
  // Ends the wait of a thread, if it has one, without giving its call a result.
  void end_wait(Thread& thread);
  // Puts the thread on a futex, or moves it there, until end_wait().
  void set_futex(Thread& thread, const FutexWait& futex);
  // Those who have waited longest. A negative count stands for all.
  std::vector<Thread*> futex_waiters(FutexKey key, int count_max, uint32_t bits) const;

  // ---- For Scheduler
  // Notes a change of the threads whose time has come.
  void note_due();
  // Passes each thread to `use` whose wait may be over, the longest wait first.
  void for_each_retry(const std::function<void(Thread&)>& use);
  // Passes each thread to `use` that has changed, the oldest first, and then sorts it in.
  void for_each_changed(const std::function<void(Thread&)>& use);
  // The oldest first. These two are valid while no change is noted.
  const std::vector<Thread*>& ready() const { return ready_; }
  int64_t next_due_ns() const { return timed_.empty() ? kForeverNs : timed_.begin()->first.first; }
  // Of the ready threads, the last that a hold has released, or else the longest waiter.
  Thread& first_in_line() const { return *line_.begin()->second; }
  void send_to_back(Thread& thread);
  // The thread is being held, and will go on as soon as that ends.
  void let_go_first(Thread& thread) { thread.place.goes_first = true; }
  // How often these functions have passed a thread on. It measures the scheduler's work.
  uint64_t visit_count() const { return visit_count_; }

  // Fails a CHECK if a change was not noted. It tries the waits that should have no news.
  void check_invariants() const;

 private:
  void set_place(Thread& thread, bool is_ready, int64_t due_ns);

  Kernel& kernel_;
  std::vector<Thread*> ready_;                        // sorted by Thread::first_tid
  std::map<std::pair<int64_t, int>, Thread*> timed_;  // by Thread::Place::due_ns and first_tid
  std::map<int, Thread*> changed_;                    // by first_tid
  // By Thread::Place::wait_ordinal. A wait that is told of no news stays here until it ends.
  std::map<uint64_t, Thread*> retries_;
  std::map<std::pair<FutexKey, uint64_t>, Thread*> futexes_;  // by the key and the ordinal
  std::map<int64_t, Thread*> line_;  // the ready threads, by Thread::Place::ticket
  int64_t ticket_count_ = 0;
  uint64_t wait_count_ = 0;
  uint64_t visit_count_ = 0;
};

}  // namespace tally::sim::os
