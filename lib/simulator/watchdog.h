// Ends a worker process whose simulated run is stuck. The parent then reports the seed.
#pragma once

#include <cstdint>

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

}  // namespace tally::tools
