// Chooses a thread, runs it to its next call, and answers that. Only one thread runs at a time.
#include <sys/syscall.h>

#include <cstring>

#include "core/check.h"
#include "sim/process/kernel/kernel.h"
#include "sim/process/kernel/turn.h"
#include "sim/process/sockets/socket.h"

namespace tally::sim::os {
namespace {

constexpr int kClockReadingsPerTurn = 200;
// The pause of a spinning thread doubles each time, so these add up to two seconds.
constexpr int kParkingsMax = 14;
constexpr int64_t kFirstParkingNs = 125'000;

// A call takes a microsecond. But then a program that polls would need a million calls for each
// second. So calls slow down to a millisecond on a machine that never rests. The numbers are
// policies: it polls if it only repeats calls that move no bytes, or makes very many of any kind.
int64_t coarse_polling_ns(Kernel& kernel) {
  // A loop that reads the clock makes a call only after its last reading.
  const int64_t count = kernel.clock->readings_left < 0 ? kClockReadingsPerTurn : 1;
  kernel.busy_call_count += count;
  const int64_t excess =
      std::max(++kernel.idle_call_count - 2000, kernel.busy_call_count - 300'000);
  return std::clamp<int64_t>(excess, 0, 20'000) * 50;
}

// With exact time, only calls that find nothing slow down, and each by just a nanosecond more:
// polling for a second takes 65,000 calls, and for a minute 370,000.
int64_t exact_polling_ns(int64_t fruitless_count) {
  return std::clamp<int64_t>(fruitless_count - 20'000, 0, 1'000'000);
}

bool is_polling(uint64_t call_number, int64_t result) {
  switch (call_number) {
    case SYS_clock_gettime:
    case SYS_gettimeofday:
    case SYS_time:
    case SYS_times:
    case SYS_getitimer:
    case SYS_getrusage: return true;
    case SYS_poll:
    case SYS_ppoll:
    case SYS_select:
    case SYS_pselect6:
    case SYS_epoll_wait:
    case SYS_epoll_pwait:
    case SYS_epoll_pwait2:
    case SYS_wait4:
    case SYS_waitid: return result == 0;
    case SYS_futex: return result == -ETIMEDOUT;
    default: return result == -EAGAIN || result == -ENOENT || result == -ECONNREFUSED;
  }
}

void charge_call(Kernel& kernel, Thread& thread) {
  const int64_t polling_ns = !kernel.policies().has_exact_time ? coarse_polling_ns(kernel)
                             : thread.has_polled ? exact_polling_ns(++kernel.idle_call_count)
                                                 : 0;
  const int64_t cost_ns = 1000 + polling_ns;
  kernel.clock->monotonic_ns += cost_ns;
  thread.process->cpu_ns += cost_ns;
  ++kernel.call_count;
  if (polling_ns > 0) ++kernel.polling_call_count;
}

int64_t answer_call(Kernel& kernel, Thread& thread) {
  constexpr size_t kKnownCallsMax = 4096;
  // A new address makes no new call. One without arguments has rubbish in this register,
  // which at worst delays the slowing down.
  const uint64_t first = thread.task->registers.rdi;
  thread.call_key = draw(thread.call_number, first <= INT32_MAX ? first : 0);
  const int64_t result = kernel.calls.answer(kernel, thread);
  if (kernel.known_calls.size() == kKnownCallsMax) kernel.known_calls.clear();
  if (kernel.known_calls.insert(thread.call_key).second) kernel.idle_call_count = 0;
  return result;
}

// Returns when the next timer expires.
int64_t expire_timers(Kernel& kernel) {
  int64_t next_ns = kForeverNs;
  for (const auto& each : kernel.timers) {
    const std::shared_ptr<Timer> timer = each.lock();
    if (!timer) continue;
    const int64_t now_ns = timer->cpu_ns != nullptr ? *timer->cpu_ns : kernel.now_ns();
    if (timer->next_ns <= now_ns) {
      const int64_t interval_ns = timer->interval_ns;
      const int64_t count = interval_ns == 0 ? 1 : 1 + (now_ns - timer->next_ns) / interval_ns;
      timer->next_ns = interval_ns == 0 ? kForeverNs : timer->next_ns + count * interval_ns;
      timer->expired_count += static_cast<uint64_t>(count);
      if (timer->on_expired) timer->on_expired();
    }
    if (timer->cpu_ns == nullptr) next_ns = std::min(next_ns, timer->next_ns);
  }
  return next_ns;
}

void try_to_finish(Kernel& kernel, Thread& thread) {
  const Wait& wait = *thread.wait;
  int64_t result = kWaits;
  try {
    if (wait.attempt) result = wait.attempt();
    if (result == kWaits && wait.deadline_ns <= kernel.now_ns()) {
      result = wait.on_give_up ? wait.on_give_up(wait.timeout_result) : wait.timeout_result;
    }
  } catch (const Errno& error) {
    result = -error.value;
  }
  if (result != kWaits) kernel.finish_call(thread, result);
}

// Ends the waits that can end, and delivers signals. Returns when time alone changes something.
int64_t find_ready_threads(Kernel& kernel, std::vector<Thread*>& ready) {
  for (;;) {
    kernel.current = nullptr;
    std::erase_if(kernel.waiters, [](const Thread* one) { return !one->task || !one->wait; });
    std::erase_if(kernel.threads, [](const auto& thread) { return !thread->task; });
    ready.clear();
    kernel.sockets->poll();
    int64_t next_ns = expire_timers(kernel);
    const uint64_t moved_before = kernel.moved_count;
    kernel.calls.complete_requests(kernel);
    // As in the wait queues of Linux, a lock or a connection goes to the longest waiter.
    for (Thread* thread : kernel.waiters) {
      kernel.current = thread;
      if (thread->wait && !thread->is_stalled && !thread->process->is_stopped)
        try_to_finish(kernel, *thread);
    }
    bool has_signalled = false;
    for (const auto& thread : kernel.threads) {
      if (!thread->task) continue;
      kernel.current = thread.get();
      const bool is_held = thread->is_stalled || thread->process->is_stopped;
      has_signalled |= deliver_signal(kernel, *thread);
      if (is_held) continue;
      const int64_t from_ns = thread->wait
                                  ? thread->wait->deadline_ns
                                  : std::max(thread->parked_until_ns, thread->busy_until_ns);
      if (from_ns <= kernel.now_ns()) ready.push_back(thread.get());
      next_ns = std::min(next_ns, from_ns);
    }
    if (!has_signalled && kernel.moved_count == moved_before) return next_ns;
  }
}

// Each seed has its own rate of switches, from every call to every 16th.
Thread& choose_thread(Kernel& kernel, const std::vector<Thread*>& ready) {
  if (ready.size() == 1) return *ready[0];
  const uint64_t key =
      kernel.policies().has_steady_thread_order ? ++kernel.choice_count : kernel.call_count + 1;
  const uint64_t bits = kernel.draw(Stream::kThreadOrder, key);
  const uint64_t calls_per_switch = uint64_t{1} << kernel.draw(Stream::kThreadOrder, 0) % 5;
  const auto last = std::ranges::find(ready, kernel.last_tid, &Thread::tid);
  if (last != ready.end() && bits % calls_per_switch != 0) return **last;
  return *ready[scale(bits, ready.size())];
}

// Most seeds wake an idle machine only at ticks, like a kernel without high-resolution timers. Then
// more timers expire together, and runtimes that nap for microseconds make far fewer calls.
int64_t at_next_tick(const Kernel& kernel, int64_t ns) {
  if (kernel.policies().has_exact_time) return ns;
  constexpr int64_t kTicksNs[] = {1, 1'000'000, 4'000'000, 4'000'000};
  const int64_t tick_ns =
      kTicksNs[scale(kernel.draw(Stream::kThreadOrder, 0), std::size(kTicksNs))];
  return ns == kForeverNs ? ns : (ns + tick_ns - 1) / tick_ns * tick_ns;
}

void make_call(Kernel& kernel, Thread& thread) {
  try {
    const int64_t result = answer_call(kernel, thread);
    if (!thread.wait) kernel.finish_call(thread, result);
  } catch (const StepStop& stop) {
    kernel.step_stop = stop;
    thread.call_text.clear();
  }
  kernel.may_take_step = false;
}

std::string finished_call_text(Thread& thread, int64_t result) {
  const char* error =
      result < 0 && result > -4096 ? strerrorname_np(static_cast<int>(-result)) : nullptr;
  return fmt::format("[{}] {}({}) = {}", thread.tid, call_name(thread.call_number),
                     std::exchange(thread.call_text, {}),
                     error != nullptr ? error : std::to_string(result));
}

void leave_step(Kernel& kernel) {
  Thread* thread = kernel.thread_at_step();
  const std::optional<StepStop> stop = std::exchange(kernel.step_stop, std::nullopt);
  if (!stop || !stop->is_before_call || thread == nullptr || !thread->task) return;
  kernel.current = thread;
  make_call(kernel, *thread);
}

void take_turn(Kernel& kernel, Thread& thread) {
  CHECK(thread.task && !thread.wait);
  kernel.current = &thread;
  kernel.last_tid = thread.tid;
  kernel.clock->readings_left = kClockReadingsPerTurn;
  const TurnEnd end = run_turn(kernel, thread);
  charge_call(kernel, thread);
  if (end == TurnEnd::kSpin) {
    ++kernel.spin_count;
    // It may well wait for a thread that we have stalled or delayed.
    const bool has_stall = std::ranges::any_of(kernel.threads, &Thread::is_stalled) ||
                           kernel.delays.held_until_ns() > kernel.now_ns() ||
                           kernel.busy.next_end_ns() != kForeverNs;
    if (has_stall) thread.fruitless_count = std::min(thread.fruitless_count, kParkingsMax - 3);
    if (thread.fruitless_count >= kParkingsMax) {
      kernel.give_up_at(thread, "is in a loop that never yields");
    }
    thread.parked_until_ns =
        std::max(kernel.delays.held_until_ns(),
                 kernel.now_ns() + (kFirstParkingNs << thread.fruitless_count++));
  }
  if (end == TurnEnd::kYield)
    thread.parked_until_ns = kernel.now_ns() + next_yield_ns(kernel, thread);
  if (end == TurnEnd::kFault) deliver_fault(kernel, thread);
  if (end != TurnEnd::kCall) return;
  thread.call_number = thread.task->registers.orig_rax;
  if (thread.call_number != SYS_sched_yield) thread.yield_count = thread.fruitless_count = 0;
  kernel.may_take_step = kernel.options.on_step && thread.process->command == 0;
  make_call(kernel, thread);
  if (kernel.calls_until_stall > 0 && --kernel.calls_until_stall == 0) kernel.stall(thread);
}

}  // namespace

void Kernel::give_up_at(const Thread& thread, const std::string& what) {
  stuck_stack = stack_of(*this, thread);
  if (options.on_death) options.on_death({thread.process->pid, thread.tid});
  throw Breakdown{thread_text(thread) + " " + what};
}

void Kernel::stall(Thread& thread) const {
  thread.is_stalled = true;
  remark(fmt::format("{} stalls in {}", thread_text(thread), call_name(thread.call_number)));
}

// A thread that keeps yielding waits for something, so it pauses for longer each time.
int64_t next_yield_ns(const Kernel& kernel, Thread& thread) {
  thread.fruitless_count = std::min(thread.fruitless_count + 1, 10);
  if (kernel.policies().has_exact_time) return 2000 + exact_polling_ns(++thread.yield_count);
  return int64_t{1000} << thread.fruitless_count;
}

void Kernel::finish_call(Thread& thread, int64_t result) {
  thread.wait.reset();
  thread.futex.reset();
  thread.lock_holder = nullptr;
  thread.has_polled = is_polling(thread.call_number, result);
  if (thread.mask_after_call) thread.mask = *std::exchange(thread.mask_after_call, std::nullopt);
  if (thread.task) thread.task->registers.rax = static_cast<uint64_t>(result);
  // Addresses and listings can depend on files that the program may never use.
  const bool is_accidental = result > INT32_MAX || thread.call_number == SYS_getdents64;
  digest =
      tally::draw(digest, thread.call_number, thread.tid, now_ns(), is_accidental ? 0 : result);
  if (options.on_call) options.on_call(finished_call_text(thread, result));
  busy.after_call(thread);
}

int64_t Kernel::run(int64_t until_ns) {
  volume.write_back();
  std::vector<Thread*> ready;
  leave_step(*this);
  while (!step_stop && (options.disk == nullptr || !options.disk->frozen())) {
    int64_t next_ns = find_ready_threads(*this, ready);
    if (ready.empty()) {
      if (std::exchange(waits_for_shared_lock, false))
        next_ns = std::min(next_ns, now_ns() + 2'000'000);
      if (watches_shared_files) next_ns = std::min(next_ns, now_ns() + 20'000'000);
      busy_call_count = idle_call_count = 0;
      return std::min({busy.next_end_ns(), sockets->loopback.next_arrival_ns(),
                       at_next_tick(*this, std::min(next_ns, volume.next_write_back_ns()))});
    }
    if (now_ns() >= until_ns) break;
    take_turn(*this, choose_thread(*this, ready));
  }
  return now_ns();
}

}  // namespace tally::sim::os
