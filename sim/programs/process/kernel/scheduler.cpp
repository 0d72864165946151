#include "sim/programs/process/kernel/scheduler.h"

#include <sys/syscall.h>

#include <cstring>

#include "core/check.h"
#include "sim/programs/process/kernel/kernel.h"
#include "sim/programs/process/kernel/turn.h"
#include "sim/programs/process/sockets/socket.h"

namespace tally::sim::os {
namespace {

constexpr int kClockReadingsPerTurn = 200;
// The pause of a spinning thread doubles each time, so these add up to two seconds.
constexpr int kParkingsMax = 14;
constexpr int64_t kFirstParkingNs = 125'000;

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

bool seeks_company(uint64_t call_number) {
  constexpr uint64_t kNumbers[] = {SYS_clone, SYS_clone3, SYS_fork,
                                   SYS_vfork, SYS_bind,   SYS_listen};
  return std::ranges::count(kNumbers, call_number) > 0;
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

std::string finished_call_text(Thread& thread, int64_t result) {
  const char* error =
      result < 0 && result > -4096 ? strerrorname_np(static_cast<int>(-result)) : nullptr;
  return fmt::format("[{}] {}({}) = {}", thread.tid, call_name(thread.call_number),
                     std::exchange(thread.call_text, {}),
                     error != nullptr ? error : std::to_string(result));
}

}  // namespace

// A call takes a microsecond. But then a program that polls would need a million calls for each
// second. So calls slow down to a millisecond on a machine that never rests. The numbers are
// policies: it polls if it only repeats calls that move no bytes, or makes very many of any kind.
int64_t Scheduler::coarse_polling_ns() {
  // A loop that reads the clock makes a call only after its last reading.
  const int64_t count = kernel_.clock->readings_left < 0 ? kClockReadingsPerTurn : 1;
  busy_call_count_ += count;
  // A start may search a long path for thousands of modules, as that of RabbitMQ does.
  const int64_t busy_count_max = missed_file_count_ > 10'000 ? 5'000'000 : 300'000;
  const int64_t excess = std::max(++idle_call_count_ - 2000, busy_call_count_ - busy_count_max);
  return std::clamp<int64_t>(excess, 0, 20'000) * 50;
}

void Scheduler::charge_call(Thread& thread) {
  const int64_t polling_ns = !kernel_.policies().has_exact_time ? coarse_polling_ns()
                             : thread.has_polled ? exact_polling_ns(++idle_call_count_)
                                                 : 0;
  const int64_t cost_ns = 1000 + polling_ns;
  kernel_.clock->monotonic_ns += cost_ns;
  thread.process->cpu_ns += cost_ns;
  ++kernel_.call_count;
  if (polling_ns > 0) ++polling_call_count_;
}

int64_t Scheduler::answer_call(Thread& thread) {
  constexpr size_t kKnownCallsMax = 4096;
  // A new address makes no new call. One without arguments has rubbish in this register,
  // which at worst delays the slowing down.
  const uint64_t first = thread.task->registers.rdi;
  thread.call_key = draw(thread.call_number, first <= INT32_MAX ? first : 0);
  const int64_t result = kernel_.calls.answer(kernel_, thread);
  if (known_calls_.size() == kKnownCallsMax) known_calls_.clear();
  if (!known_calls_.insert(thread.call_key).second) return result;
  idle_call_count_ = 0;
  if (result == -ENOENT) ++missed_file_count_;
  return result;
}

void Scheduler::try_to_finish(Thread& thread) {
  kernel_.current = &thread;
  const Wait& wait = *thread.wait;
  int64_t result = kWaits;
  try {
    if (wait.attempt) result = wait.attempt();
    if (result == kWaits && wait.deadline_ns <= kernel_.now_ns()) {
      result = wait.on_give_up ? wait.on_give_up(wait.timeout_result) : wait.timeout_result;
    }
  } catch (const Errno& error) {
    result = -error.value;
  }
  if (result != kWaits) finish_call(thread, result);
}

// Ends the waits that can end, and delivers signals. Returns when time alone changes something.
int64_t Scheduler::find_ready_threads() {
  ThreadQueues& queues = kernel_.queues;
  for (;;) {
    kernel_.current = nullptr;
    kernel_.remove_ended_threads();
    kernel_.sockets->poll();
    const int64_t next_timer_ns = kernel_.expire_timers();
    const uint64_t moved_before = moved_count_;
    kernel_.calls.complete_requests(kernel_);
    kernel_.async_io.send_signals();
    queues.note_due();
    queues.for_each_retry([this](Thread& thread) { try_to_finish(thread); });
    bool has_signalled = false;
    queues.for_each_changed([&](Thread& thread) {
      kernel_.current = &thread;
      has_signalled |= deliver_signal(kernel_, thread);
    });
    if (!has_signalled && moved_count_ == moved_before)
      return std::min(next_timer_ns, queues.next_due_ns());
  }
}

// A slice is about what a thread does before another processor has started one that it has woken.
Thread& Scheduler::choose_plainly() {
  constexpr int kSliceTurnCount = 16;
  ThreadQueues& queues = kernel_.queues;
  if (queues.first_in_line().slice_turn_count >= kSliceTurnCount)
    queues.send_to_back(queues.first_in_line());
  return queues.first_in_line();
}

// Each seed has its own rate of switches, from every call to every 16th.
Thread& Scheduler::choose_thread() {
  const bool is_mixed = kernel_.now_ns() >= mixing_.from_ns;
  if (kernel_.options.has_plain_order && !is_mixed) return choose_plainly();
  const std::vector<Thread*>& ready = kernel_.queues.ready();
  if (ready.size() == 1) return *ready[0];
  const auto bits_of = [&](uint64_t key) {
    return is_mixed ? draw(mixing_.seed, key) : kernel_.draw(Stream::kThreadOrder, key);
  };
  const uint64_t bits = bits_of(
      kernel_.policies().has_steady_thread_order ? ++choice_count_ : kernel_.call_count + 1);
  const uint64_t calls_per_switch = uint64_t{1} << bits_of(0) % 5;
  const auto last = std::ranges::lower_bound(ready, last_first_tid_, {}, &Thread::first_tid);
  if (last != ready.end() && (*last)->tid == last_tid_ && bits % calls_per_switch != 0)
    return **last;
  return *ready[scale(bits, ready.size())];
}

void Scheduler::make_call(Thread& thread) {
  CHECK(kernel_.current == &thread && !step_stop_);
  try {
    const int64_t result = answer_call(thread);
    if (!thread.wait) finish_call(thread, result);
  } catch (const StepStop& stop) {
    step_stop_ = stop;
    thread.call_text.clear();
  }
  may_take_step_ = false;
}

void Scheduler::leave_step() {
  Thread* thread = thread_at_step();
  const std::optional<StepStop> stop = std::exchange(step_stop_, std::nullopt);
  if (!stop || !stop->is_before_call || thread == nullptr || !thread->task) return;
  kernel_.current = thread;
  make_call(*thread);
}

void Scheduler::park_spinner(Thread& thread) {
  ++spin_count_;
  // It may well wait for a thread that we have stalled or delayed.
  const bool has_stall = std::ranges::any_of(kernel_.threads(), &Thread::is_stalled) ||
                         kernel_.holds.held_until_ns() > kernel_.now_ns() ||
                         kernel_.holds.next_end_after_call_ns() != kForeverNs;
  if (has_stall) thread.fruitless_count = std::min(thread.fruitless_count, kParkingsMax - 3);
  if (thread.fruitless_count >= kParkingsMax) {
    give_up_at(thread, "is in a loop that never yields");
  }
  thread.parked_until_ns =
      std::max(kernel_.holds.held_until_ns(),
               kernel_.now_ns() + (kFirstParkingNs << thread.fruitless_count++));
}

// The loop may also be work that ends by itself, so the pauses grow slowly.
void Scheduler::pause_in_loop(Thread& thread) {
  constexpr int64_t kSpinNsMax = 300 * kSecondNs;
  ++spin_count_;
  ++thread.spin_yield_count;
  if (thread.spins_since_ns == 0) thread.spins_since_ns = kernel_.now_ns();
  const int64_t spun_ns = kernel_.now_ns() - thread.spins_since_ns;
  if (spun_ns > kSpinNsMax)
    give_up_at(thread, "has been in a loop without a call for five minutes");
  thread.parked_until_ns = kernel_.now_ns() + std::max<int64_t>(1'000'000, spun_ns / 8);
}

void Scheduler::take_turn(Thread& thread) {
  CHECK(thread.task && !thread.wait);
  if (kernel_.holds.keeps_from_turn(thread)) return;
  kernel_.current = &thread;
  last_tid_ = thread.tid;
  last_first_tid_ = thread.first_tid;
  kernel_.queues.note_change(thread);
  kernel_.clock->readings_left = kClockReadingsPerTurn;
  const std::optional<Time> last_turn = kernel_.holds.tell_last_turn(thread);
  const TurnEnd end = run_turn(kernel_, thread);
  if (last_turn && thread.task) kernel_.options.on_last_turn(thread.tid, *last_turn, true);
  charge_call(thread);
  if (end != TurnEnd::kDelay) ++thread.slice_turn_count;
  if (end == TurnEnd::kLoop) pause_in_loop(thread);
  if (end == TurnEnd::kSpin) park_spinner(thread);
  if (end == TurnEnd::kYield) thread.parked_until_ns = kernel_.now_ns() + next_yield_ns(thread);
  if (end == TurnEnd::kFault) deliver_fault(kernel_, thread);
  if (end != TurnEnd::kCall) return;
  thread.call_number = thread.task->registers.orig_rax;
  if (thread.call_number != SYS_sched_yield) thread.yield_count = thread.fruitless_count = 0;
  thread.spins_since_ns = 0;
  // To poll is to wait, and a loop of other calls may have no end either.
  constexpr uint64_t kSoloCallsMax = 500'000;
  if (!solo_call_count_ && (seeks_company(thread.call_number) || polling_call_count_ > 0 ||
                            kernel_.call_count > kSoloCallsMax)) {
    solo_call_count_ = kernel_.call_count;
    if (stops_after_solo_) {
      step_stop_ = {thread.tid, /*is_before_call=*/true};
      return;
    }
  }
  may_take_step_ = kernel_.options.on_step && thread.process->command == 0;
  make_call(thread);
  if (calls_until_stall_ > 0 && --calls_until_stall_ == 0) stall(thread);
}

void Scheduler::give_up_at(const Thread& thread, const std::string& what) {
  kernel_.breakdown.stuck_stack = stack_of(kernel_, thread);
  if (kernel_.options.on_death) kernel_.options.on_death({thread.process->pid, thread.tid});
  throw Breakdown{thread_text(thread) + " " + what};
}

// A thread that keeps yielding waits for something, so it pauses for longer each time.
int64_t Scheduler::next_yield_ns(Thread& thread) const {
  thread.fruitless_count = std::min(thread.fruitless_count + 1, 10);
  if (kernel_.policies().has_exact_time) return 2000 + exact_polling_ns(++thread.yield_count);
  return int64_t{1000} << thread.fruitless_count;
}

bool Scheduler::is_restless() const {
  // Finding out that a thread spins takes as long as about so many calls.
  constexpr uint64_t kCallsPerSpin = 2000;
  const uint64_t spent = polling_call_count_ + spin_count_ * kCallsPerSpin;
  return spent > 10'000 && 2 * spent > kernel_.call_count;
}

void Scheduler::finish_call(Thread& thread, int64_t result) {
  kernel_.queues.end_wait(thread);
  thread.has_polled = is_polling(thread.call_number, result);
  note_deed(kernel_, thread, result);
  if (thread.mask_after_call) thread.mask = *std::exchange(thread.mask_after_call, std::nullopt);
  if (thread.task) thread.task->registers.rax = static_cast<uint64_t>(result);
  // Addresses and listings can depend on files that the program may never use.
  const bool is_accidental = result > INT32_MAX || thread.call_number == SYS_getdents64;
  kernel_.digest = tally::draw(kernel_.digest, thread.call_number, thread.tid, kernel_.now_ns(),
                               is_accidental ? 0 : result);
  if (kernel_.options.on_call) kernel_.options.on_call(finished_call_text(thread, result));
  kernel_.holds.after_call(thread);
}

int64_t Scheduler::run(int64_t until_ns) {
  kernel_.volume.write_back();
  leave_step();
  while (!step_stop_ && (kernel_.options.disk == nullptr || !kernel_.options.disk->frozen())) {
    int64_t next_ns = find_ready_threads();
    kernel_.current = nullptr;
    if (kernel_.options.checks_invariants) kernel_.check_invariants();
    if (look_) std::exchange(look_, nullptr)();
    if (kernel_.queues.ready().empty()) {
      if (!solo_call_count_ && !kernel_.threads().empty()) solo_call_count_ = kernel_.call_count;
      if (std::exchange(waits_for_shared_lock_, false))
        next_ns = std::min(next_ns, kernel_.now_ns() + 2'000'000);
      if (watches_shared_files_) next_ns = std::min(next_ns, kernel_.now_ns() + 20'000'000);
      busy_call_count_ = missed_file_count_ = idle_call_count_ = 0;
      return std::min(
          {kernel_.holds.next_end_after_call_ns(), kernel_.sockets->loopback.next_arrival_ns(),
           at_next_tick(kernel_, std::min(next_ns, kernel_.volume.next_write_back_ns()))});
    }
    if (kernel_.now_ns() >= until_ns) break;
    take_turn(choose_thread());
  }
  kernel_.current = nullptr;
  return kernel_.now_ns();
}

// ---- Faults

Thread* Scheduler::thread_at_step() const {
  return step_stop_ ? kernel_.find_thread(step_stop_->tid) : nullptr;
}

void Scheduler::stop_after_call() { step_stop_ = {kernel_.current->tid, false}; }

void Scheduler::stall(Thread& thread) {
  thread.is_stalled = true;
  kernel_.queues.note_change(thread);
  kernel_.remark(
      fmt::format("{} stalls in {}", thread_text(thread), call_name(thread.call_number)));
}

void Scheduler::stall_thread(uint64_t choice) {
  if (Thread* thread = thread_at_step()) return stall(*thread);
  calls_until_stall_ = 1 + choice % 32;
}

void Scheduler::release_threads() {
  cancel_stall();
  for (const auto& thread : kernel_.threads()) {
    if (std::exchange(thread->is_stalled, false)) kernel_.queues.note_change(*thread);
  }
}

}  // namespace tally::sim::os
