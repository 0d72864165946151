// Ends a worker process whose simulated run is stuck. The parent then reports the seed.
#pragma once

#include <sys/types.h>

#include <chrono>
#include <cstdint>
#include <optional>
#include <string>

namespace tally::tools {

// The exit code of a process in which one simulated event does not end.
inline constexpr int kExitEndlessEvent = 99;

// While this object exists, the process exits with kExitEndlessEvent if `*event` is not 0 and stays
// the same for some seconds of processor time. It is killed by SIGVTALRM after `cpu_seconds_max`.
// If `on_endless_event` is given, it is called to end the process in the first case.
// REQUIRES: only one exists at a time, and `event` outlives it.
class Watchdog {
 public:
  Watchdog(const volatile uint64_t* event, int64_t cpu_seconds_max,
           void (*on_endless_event)() = nullptr);
  ~Watchdog();
  Watchdog(const Watchdog&) = delete;
  Watchdog& operator=(const Watchdog&) = delete;
};

// Watches one run of real programs from outside the process that traces them, because they can
// compute or hang while that process only waits.
class ProgramsWatch {
 public:
  struct Limits {
    std::chrono::milliseconds period{3000};      // between two looks, and before the first
    std::chrono::milliseconds cpu_max{300'000};  // of the tracer and its programs
    int idle_periods_max = 20;
  };

  explicit ProgramsWatch(pid_t tracer) : ProgramsWatch(tracer, Limits()) {}
  ProgramsWatch(pid_t tracer, Limits limits) : tracer_(tracer), limits_(limits) {}
  // Returns why the run should be ended, if it should. Call this at least once in a period.
  std::optional<std::string> complaint();

 private:
  pid_t tracer_;
  Limits limits_;
  std::chrono::steady_clock::time_point looked_at_ = std::chrono::steady_clock::now();
  std::optional<std::chrono::milliseconds> first_cpu_;
  std::chrono::milliseconds last_cpu_{0};
  int idle_periods_ = 0;
};

}  // namespace tally::tools
