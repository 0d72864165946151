#include "sim/programs/process/kernel/thread_queues.h"

#include "core/check.h"
#include "sim/programs/process/kernel/kernel.h"

namespace tally::sim::os {
namespace {

// When the thread can run, or its wait gives up, if only time passes.
int64_t due_ns_of(const Thread& thread) {
  if (thread.is_held()) return kForeverNs;
  return thread.wait ? thread.wait->deadline_ns
                     : std::max(thread.parked_until_ns, thread.busy_until_ns);
}

bool is_polled(const Wait& wait) { return wait.attempt && !wait.is_told; }

}  // namespace

void ThreadQueues::note_change(Thread& thread) {
  if (!thread.task) return;
  changed_.try_emplace(thread.first_tid, &thread);
  if (thread.wait) retries_.try_emplace(thread.place.wait_ordinal, &thread);
}

void ThreadQueues::note_change(const Process& process) {
  for (const auto& thread : kernel_.threads()) {
    if (thread->process.get() == &process) note_change(*thread);
  }
}

void ThreadQueues::remove(Thread& thread) {
  CHECK(!thread.task && !thread.wait);
  changed_.erase(thread.first_tid);
  set_place(thread, false, kForeverNs);
}

void ThreadQueues::set_place(Thread& thread, bool is_ready, int64_t due_ns) {
  Thread::Place& place = thread.place;
  if (std::exchange(place.is_ready, is_ready) != is_ready) {
    const auto at = std::ranges::lower_bound(ready_, thread.first_tid, {}, &Thread::first_tid);
    CHECK(is_ready != (at != ready_.end() && *at == &thread));
    is_ready ? ready_.insert(at, &thread) : ready_.erase(at);
    is_ready ? send_to_back(thread)
             : static_cast<void>(line_.erase(std::exchange(place.ticket, 0)));
  }
  if (place.due_ns == due_ns) return;
  timed_.erase({std::exchange(place.due_ns, due_ns), thread.first_tid});
  if (due_ns != kForeverNs) timed_[{due_ns, thread.first_tid}] = &thread;
}

void ThreadQueues::send_to_back(Thread& thread) {
  Thread::Place& place = thread.place;
  CHECK(place.is_ready);
  line_.erase(place.ticket);
  ++ticket_count_;
  place.ticket = std::exchange(place.goes_first, false) ? -ticket_count_ : ticket_count_;
  line_[place.ticket] = &thread;
  thread.slice_turn_count = 0;
}

// ---- Waits

void ThreadQueues::begin_wait(Thread& thread, Wait how) {
  CHECK(thread.task && !thread.wait);
  thread.wait = std::move(how);
  thread.place.wait_ordinal = ++wait_count_;
  note_change(thread);
}

void ThreadQueues::end_wait(Thread& thread) {
  // It may hold the last reference to a file, whose watchers must find the wait gone.
  const std::optional<Wait> old = std::exchange(thread.wait, std::nullopt);
  if (old) retries_.erase(thread.place.wait_ordinal);
  if (thread.futex) futexes_.erase({thread.futex->key, thread.futex->ordinal});
  thread.futex.reset();
  thread.lock_holder = nullptr;
  note_change(thread);
}

void ThreadQueues::set_futex(Thread& thread, const FutexWait& futex) {
  if (thread.futex) futexes_.erase({thread.futex->key, thread.futex->ordinal});
  thread.futex = futex;
  const bool is_new = futexes_.try_emplace({futex.key, futex.ordinal}, &thread).second;
  CHECK(is_new);
}

std::vector<Thread*> ThreadQueues::futex_waiters(FutexKey key, int count_max, uint32_t bits) const {
  std::vector<Thread*> found;
  for (auto one = futexes_.lower_bound({key, 0});
       one != futexes_.end() && one->first.first == key && std::ssize(found) != count_max; ++one) {
    if ((one->second->futex->bits & bits) != 0) found.push_back(one->second);
  }
  return found;
}

// ---- For Scheduler

void ThreadQueues::note_due() {
  while (!timed_.empty() && next_due_ns() <= kernel_.now_ns()) {
    Thread& thread = *timed_.begin()->second;
    set_place(thread, false, kForeverNs);
    note_change(thread);
  }
}

// In both loops, `use` may add and remove any entry. One that it adds behind the current position
// still has its turn.
void ThreadQueues::for_each_retry(const std::function<void(Thread&)>& use) {
  for (auto one = retries_.begin(); one != retries_.end();) {
    const auto [ordinal, thread] = *one;
    ++visit_count_;
    if (thread->is_held() || !is_polled(*thread->wait)) retries_.erase(one);
    if (!thread->is_held()) use(*thread);
    one = retries_.upper_bound(ordinal);
  }
}

void ThreadQueues::for_each_changed(const std::function<void(Thread&)>& use) {
  for (auto one = changed_.begin(); one != changed_.end();) {
    const auto [first_tid, thread] = *one;
    ++visit_count_;
    changed_.erase(one);
    use(*thread);
    if (thread->task) {
      const int64_t due_ns = due_ns_of(*thread);
      const bool is_ready = !thread->wait && due_ns <= kernel_.now_ns();
      set_place(*thread, is_ready, is_ready ? kForeverNs : due_ns);
    }
    one = changed_.upper_bound(first_tid);
  }
}

void ThreadQueues::check_invariants() const {
  size_t ready_count = 0;
  size_t futex_count = 0;
  for (const auto& thread : kernel_.threads()) {
    const int tid = thread->tid;
    ready_count += thread->place.is_ready;
    futex_count += thread->futex.has_value();
    const auto in_line = line_.find(thread->place.ticket);
    CHECK(thread->place.is_ready ? in_line != line_.end() && in_line->second == thread.get()
                                 : thread->place.ticket == 0,
          "thread {} has a wrong ticket", tid);
    if (!thread->task || changed_.contains(thread->first_tid)) continue;
    // A thread is ready, or else is due when its sleep, its delay or its wait ends.
    const int64_t due_ns = due_ns_of(*thread);
    CHECK(thread->place.is_ready ? !thread->wait && due_ns <= kernel_.now_ns()
                                 : thread->place.due_ns == due_ns,
          "thread {} has changed unnoticed", tid);
    CHECK((pending_signals(*thread) & deliverable_signals(*thread)) == 0,
          "thread {} has missed a signal", tid);
    // A wait is tried again, unless it cannot be over.
    if (!thread->wait || thread->is_held() || retries_.contains(thread->place.wait_ordinal))
      continue;
    const Wait& wait = *thread->wait;
    CHECK(!wait.attempt || (wait.is_told && wait.attempt() == kWaits),
          "thread {} has missed the end of its wait", tid);
  }
  CHECK(ready_count == ready_.size() && ready_count == line_.size() &&
        futex_count == futexes_.size());
}

}  // namespace tally::sim::os
