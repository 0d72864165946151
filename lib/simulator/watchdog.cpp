#include "lib/simulator/watchdog.h"

#include <sys/time.h>
#include <unistd.h>

#include <csignal>

namespace tally::tools {
namespace {

constexpr int64_t kTicksPerSecond = 2;
// An event takes microseconds, and the start of a node milliseconds, even with sanitizers.
constexpr int64_t kStuckTicksMax = 2 * kTicksPerSecond;

const volatile uint64_t* volatile watched_event = nullptr;
void (*volatile endless_handler)() = nullptr;
volatile uint64_t last_event = 0;
volatile int64_t stuck_ticks = 0;
volatile int64_t ticks_left = 0;

void on_tick(int /*signal*/) {
  const uint64_t event = *watched_event;
  stuck_ticks = event != 0 && event == last_event ? stuck_ticks + 1 : 0;
  last_event = event;
  if (stuck_ticks >= kStuckTicksMax) {
    if (endless_handler != nullptr) endless_handler();
    _exit(kExitEndlessEvent);
  }
  ticks_left = ticks_left - 1;
  if (ticks_left > 0) return;
  static_cast<void>(std::signal(SIGVTALRM, SIG_DFL));
  static_cast<void>(std::raise(SIGVTALRM));
}

}  // namespace

Watchdog::Watchdog(const volatile uint64_t* event, int64_t cpu_seconds_max,
                   void (*on_endless_event)()) {
  endless_handler = on_endless_event;
  watched_event = event;
  last_event = 0;
  stuck_ticks = 0;
  ticks_left = cpu_seconds_max * kTicksPerSecond;
  struct sigaction action {};
  action.sa_handler = on_tick;
  action.sa_flags = SA_RESTART;
  sigaction(SIGVTALRM, &action, nullptr);
  constexpr timeval kTick{0, 1'000'000 / kTicksPerSecond};
  const itimerval timer{kTick, kTick};
  setitimer(ITIMER_VIRTUAL, &timer, nullptr);
}

Watchdog::~Watchdog() {
  const itimerval off{};
  setitimer(ITIMER_VIRTUAL, &off, nullptr);
}

}  // namespace tally::tools
