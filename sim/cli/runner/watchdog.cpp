#include "sim/cli/runner/watchdog.h"

#include <fmt/format.h>
#include <sys/time.h>
#include <unistd.h>

#include <csignal>
#include <filesystem>
#include <fstream>
#include <map>
#include <sstream>
#include <vector>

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

// Returns the processor time of a process and of all its descendants, dead or alive.
std::chrono::milliseconds cpu_time_with_descendants(pid_t pid) {
  std::multimap<pid_t, pid_t> children;
  std::map<pid_t, int64_t> own_ticks;
  std::error_code error;
  for (const auto& entry : std::filesystem::directory_iterator("/proc", error)) {
    std::string line;
    std::getline(std::ifstream(entry.path() / "stat"), line, '\0');
    // proc(5): field 2 is a name in parentheses, 4 the parent, and 14 to 17 are the times.
    pid_t own = 0;
    pid_t parent = 0;
    if (!(std::istringstream(entry.path().filename()) >> own)) continue;
    std::istringstream fields(line.substr(line.rfind(')') + 1));
    fields >> line >> parent;
    children.emplace(parent, own);
    for (int field = 5; field < 14; ++field) fields >> line;
    int64_t time = 0;
    for (int field = 14; field <= 17 && fields >> time; ++field) own_ticks[own] += time;
  }
  int64_t ticks = 0;
  for (std::vector<pid_t> open = {pid}; !open.empty();) {
    const pid_t next = open.back();
    open.pop_back();
    ticks += own_ticks[next];
    while (auto child = children.extract(next)) open.push_back(child.mapped());
  }
  return std::chrono::milliseconds(ticks * 1000 / sysconf(_SC_CLK_TCK));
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

std::optional<std::string> ProgramsWatch::complaint() {
  const auto now = std::chrono::steady_clock::now();
  if (now < looked_at_ + limits_.period) return std::nullopt;
  looked_at_ = now;
  const std::chrono::milliseconds cpu = cpu_time_with_descendants(tracer_);
  if (!first_cpu_) first_cpu_ = cpu;
  idle_periods_ = cpu == last_cpu_ ? idle_periods_ + 1 : 0;
  last_cpu_ = cpu;
  if (idle_periods_ >= limits_.idle_periods_max)
    return "the simulator is stuck: neither it nor a program runs";
  if (cpu - *first_cpu_ <= limits_.cpu_max) return std::nullopt;
  return fmt::format("the run has not ended after {} seconds of processor time",
                     limits_.cpu_max.count() / 1000);
}

}  // namespace tally::tools
