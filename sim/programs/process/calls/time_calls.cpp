// Clocks, sleeps and timers.
#include <sys/time.h>
#include <sys/times.h>
#include <sys/timex.h>

#include <cstring>

#include "sim/programs/process/calls/calls.h"

namespace tally::sim::os {
namespace {

// Linux ends a sleep this much later by default.
constexpr int64_t kTimerSlackNs = 50'000;

bool is_wall_clock(int clock) {
  return clock == CLOCK_REALTIME || clock == CLOCK_REALTIME_COARSE || clock == CLOCK_TAI;
}

bool is_processor_clock(int clock) {
  return clock < 0 || clock == CLOCK_PROCESS_CPUTIME_ID || clock == CLOCK_THREAD_CPUTIME_ID;
}

int64_t read_clock_ns(const Call& call, int clock) {
  require(clock <= CLOCK_TAI, EINVAL);
  if (is_processor_clock(clock)) {
    call.kernel.make_up(kProcessorTimes);
    return call.process.cpu_ns;
  }
  return is_wall_clock(clock) ? call.kernel.wall_ns() : call.kernel.now_ns();
}

int64_t sys_clock_nanosleep(const Call& call, int clock, int flags, Address time, Address left) {
  const bool is_absolute = (flags & TIMER_ABSTIME) != 0;
  const int64_t end_ns =
      call.after_ns(call.duration_ns(time)) - (is_absolute ? read_clock_ns(call, clock) : 0);
  const auto on_give_up = [=](int64_t result) {
    const int64_t left_ns = std::max<int64_t>(end_ns - call.kernel.now_ns(), 0);
    if (result != 0 && !is_absolute) call.give(left, to_timespec(left_ns));
    return result;
  };
  return call.wait({.deadline_ns = end_ns + kTimerSlackNs, .on_give_up = on_give_up});
}

int64_t now_for(const Call& call, const Timer& timer) {
  return timer.cpu_ns != nullptr ? *timer.cpu_ns : call.kernel.now_ns();
}

int64_t time_left_ns(const Call& call, const Timer& timer) {
  if (timer.next_ns == kForeverNs) return 0;
  return std::max<int64_t>(timer.next_ns - now_for(call, timer), 1000);
}

void start_timer(const Call& call, Timer& timer, int64_t value_ns, int64_t interval_ns) {
  timer.next_ns = value_ns == 0 ? kForeverNs : now_for(call, timer) + value_ns;
  timer.interval_ns = interval_ns;
}

int64_t get_timer(const Call& call, const Timer& timer, Address out) {
  return call.give(
      out, itimerspec{to_timespec(timer.interval_ns), to_timespec(time_left_ns(call, timer))});
}

int set_timer(const Call& call, Timer& timer, int flags, Address setting, Address old) {
  const auto given = call.task.get<itimerspec>(setting);
  get_timer(call, timer, old);
  start_timer(call, timer, to_ns(given.it_value), to_ns(given.it_interval));
  if ((flags & TIMER_ABSTIME) != 0 && timer.next_ns != kForeverNs) {
    timer.next_ns -= timer.is_wall ? call.kernel.wall_ns() : now_for(call, timer);
  }
  return 0;
}

class TimerFile final : public OpenFile {
 public:
  TimerFile(Kernel& kernel, int open_flags) : OpenFile(open_flags), timer(kernel.make_timer()) {}

  int64_t read(size_t count_max, std::string& out) override {
    if (count_max < 8) return -EINVAL;
    if (events() == 0) return -EAGAIN;
    out += bytes_of(timer->expired_count - std::exchange(read_count, timer->expired_count));
    return 8;
  }
  uint32_t events() override { return timer->expired_count > read_count ? POLLIN : 0; }
  // As in Linux, only a read lets the next period wake anybody.
  uint64_t edge_count(uint32_t) override { return 2 * read_count + (events() != 0 ? 1 : 0); }

  const std::shared_ptr<Timer> timer;
  uint64_t read_count = 0;
};

// `tid` is the thread that gets the signal, or 0 for the process.
Timer& add_signal_timer(const Call& call, int id, const siginfo_t& info, int tid) {
  Timer& timer = *(call.process.timers[id] = call.kernel.make_timer());
  timer.on_expired = [&kernel = call.kernel, &process = call.process, info, tid] {
    Thread* thread = kernel.find_thread(tid);
    if (tid == 0 || thread != nullptr) queue_signal(kernel, process, thread, info);
  };
  return timer;
}

Timer& interval_timer(const Call& call, int which) {
  require(which >= ITIMER_REAL && which <= ITIMER_PROF, EINVAL);
  if (call.process.timers.contains(~which)) return *call.process.timers[~which];
  constexpr int kSignals[] = {SIGALRM, SIGVTALRM, SIGPROF};
  Timer& timer = add_signal_timer(call, ~which, signal_info(kSignals[which], SI_KERNEL, 0), 0);
  if (which != ITIMER_REAL) timer.cpu_ns = &call.process.cpu_ns;
  return timer;
}

int64_t sys_getitimer(const Call& call, int which, Address out) {
  const Timer& timer = interval_timer(call, which);
  return call.give(out,
                   itimerval{to_timeval(timer.interval_ns), to_timeval(time_left_ns(call, timer))});
}

int64_t sys_timer_create(const Call& call, int clock, Address event, Address out) {
  int id = 0;
  while (call.process.timers.contains(id)) ++id;
  sigevent how{};
  how.sigev_signo = SIGALRM;
  how.sigev_value.sival_int = id;
  if (event != 0) how = call.task.get<sigevent>(event);
  if (how.sigev_notify == SIGEV_NONE) how.sigev_signo = 0;
  require(how.sigev_signo >= 0 && how.sigev_signo <= 64, EINVAL);
  siginfo_t info = signal_info(how.sigev_signo, SI_TIMER, 0);
  info.si_timerid = id;
  info.si_value = how.sigev_value;
  const int tid = how.sigev_notify == SIGEV_THREAD_ID ? how._sigev_un._tid : 0;
  Timer& timer = add_signal_timer(call, id, info, tid);
  timer.is_wall = is_wall_clock(clock);
  if (is_processor_clock(clock)) timer.cpu_ns = &call.process.cpu_ns;
  return call.give(out, id);
}

Timer& posix_timer(const Call& call, int id) {
  require(id >= 0 && call.process.timers.contains(id), EINVAL);
  return *call.process.timers[id];
}

int64_t sys_adjtimex(const Call& call, Address address) {
  require(call.task.get<timex>(address).modes == 0, EPERM);
  timex state;
  std::memset(&state, 0, sizeof state);
  state.time = to_timeval(call.kernel.wall_ns());
  state.tick = 10'000;
  return call.give(address, state);
}

void add_clock_calls(CallTable& table) {
  table.add("clock_gettime", [](const Call& call, int clock, Address out) {
    return call.give(out, to_timespec(read_clock_ns(call, clock)));
  });
  table.add("clock_getres", [](const Call& call, int clock, Address out) {
    return clock > CLOCK_TAI ? -EINVAL : call.give(out, to_timespec(1));
  });
  table.add("gettimeofday", [](const Call& call, Address out, Address zone) {
    call.give(zone, uint64_t{0});
    return call.give(out, to_timeval(call.kernel.wall_ns()));
  });
  table.add("time", [](const Call& call, Address out) {
    call.give(out, call.kernel.wall_ns() / kSecondNs);
    return call.kernel.wall_ns() / kSecondNs;
  });
  table.add("times", [](const Call& call, Address out) {
    constexpr int64_t kTickNs = kSecondNs / 100;
    if (out != 0) call.kernel.make_up(kProcessorTimes);
    call.give(out,
              tms{call.process.cpu_ns / kTickNs, 0, call.process.children_cpu_ns / kTickNs, 0});
    return call.kernel.now_ns() / kTickNs;
  });
  table.add("getrusage", [](const Call& call, int who, Address out) {
    rusage usage{};
    usage.ru_utime =
        to_timeval(who == RUSAGE_CHILDREN ? call.process.children_cpu_ns : call.process.cpu_ns);
    call.kernel.make_up(kProcessorTimes);
    call.kernel.make_up(kUseOfMemory);
    return call.give(out, usage);
  });
  table.add("adjtimex", sys_adjtimex);
  table.add("clock_adjtime",
            [](const Call& call, int, Address state) { return sys_adjtimex(call, state); });
  table.add("clock_nanosleep", sys_clock_nanosleep);
  table.add("nanosleep", [](const Call& call, Address time, Address left) {
    return sys_clock_nanosleep(call, CLOCK_MONOTONIC, 0, time, left);
  });
}

}  // namespace

void add_time_calls(CallTable& table) {
  add_clock_calls(table);
  table.add("getitimer", sys_getitimer);
  table.add("setitimer", [](const Call& call, int which, Address setting, Address old) {
    const auto given = setting == 0 ? itimerval{} : call.task.get<itimerval>(setting);
    sys_getitimer(call, which, old);
    start_timer(call, interval_timer(call, which), to_ns(given.it_value), to_ns(given.it_interval));
    return 0;
  });
  table.add("alarm", [](const Call& call, uint32_t seconds) {
    Timer& timer = interval_timer(call, ITIMER_REAL);
    const int64_t left_ns = time_left_ns(call, timer);
    start_timer(call, timer, seconds * kSecondNs, 0);
    return std::max<int64_t>((left_ns + kSecondNs / 2) / kSecondNs, left_ns > 0);
  });
  table.add("timer_create", sys_timer_create);
  table.add("timer_settime", [](const Call& call, int id, int flags, Address setting, Address old) {
    return set_timer(call, posix_timer(call, id), flags, setting, old);
  });
  table.add("timer_gettime", [](const Call& call, int id, Address out) {
    return get_timer(call, posix_timer(call, id), out);
  });
  table.add("timer_delete", [](const Call& call, int id) {
    return id >= 0 && call.process.timers.erase(id) == 1 ? 0 : -EINVAL;
  });
  table.add("timerfd_create", [](const Call& call, int clock, int flags) {
    const auto file = std::make_shared<TimerFile>(call.kernel, O_RDWR | (flags & O_NONBLOCK));
    file->timer->is_wall = is_wall_clock(clock);
    return call.process.add(file, flags & O_CLOEXEC);
  });
  table.add("timerfd_settime",
            [](const Call& call, int number, int flags, Address setting, Address old) {
              const auto file = call.file<TimerFile>(number, EINVAL);
              file->read_count = file->timer->expired_count;
              return set_timer(call, *file->timer, flags, setting, old);
            });
  table.add("timerfd_gettime", [](const Call& call, int number, Address out) {
    return get_timer(call, *call.file<TimerFile>(number, EINVAL)->timer, out);
  });
}

}  // namespace tally::sim::os
