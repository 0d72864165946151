#include "net/system/logger.h"

#include <fmt/format.h>
#include <poll.h>
#include <unistd.h>

#include <algorithm>
#include <climits>
#include <ctime>
#include <string>

#include "core/text.h"
#include "net/system/loop.h"

namespace tally {
namespace {

// The longest burst of lines that event() writes.
constexpr double kEventBurstMax = 10;
// The highest average rate at which event() writes lines.
constexpr double kEventsPerSecond = 5;
// The maximum length of a line. Stderr may be a pipe, and a writable pipe is only guaranteed to
// accept this many bytes without blocking. A longer write could block the node.
constexpr size_t kLineBytesMax = PIPE_BUF;

// Writes `lines` to stderr without blocking. Returns false if stderr does not accept all of them
// now.
bool write_all(std::string_view lines) {
  pollfd ready{STDERR_FILENO, POLLOUT, 0};
  return poll(&ready, 1, 0) == 1 && (ready.revents & POLLOUT) != 0 &&
         ::write(STDERR_FILENO, lines.data(), lines.size()) == static_cast<ssize_t>(lines.size());
}

}  // namespace

void Logger::line(std::string_view level, std::string_view text) {
  // If earlier lines could not be written, begin with a warning that says how many were lost. If
  // this write fails too, the next call tries again with a higher count.
  std::string out;
  if (lost_count_ > 0) {
    out =
        format("warning", fmt::format("{} earlier lines could not be written", lost_count_)) + '\n';
  }
  out += format(level, text);
  out.resize(std::min(out.size(), kLineBytesMax - 1));
  out += '\n';
  lost_count_ = write_all(out) ? 0 : lost_count_ + 1;
}

void Logger::event(std::string_view text) {
  const Time now = monotonic_now();
  if (allowance_updated_at_ != Time::min()) {
    const double seconds = std::chrono::duration<double>(now - allowance_updated_at_).count();
    allowance_ = std::min(kEventBurstMax, allowance_ + seconds * kEventsPerSecond);
  }
  allowance_updated_at_ = now;
  if (allowance_ < 1) {
    // Drop the line. A later line will say how many were dropped.
    ++suppressed_count_;
    return;
  }
  allowance_ -= 1;
  if (suppressed_count_ > 0) {
    line("info", fmt::format("left out {} because too many events happened at once",
                             counted(suppressed_count_, "line")));
  }
  suppressed_count_ = 0;
  line("info", text);
}

// Returns a complete line of the text log, without its line break.
std::string Logger::format(std::string_view level, std::string_view text) const {
  timespec at{};
  clock_gettime(CLOCK_REALTIME, &at);
  tm parts{};
  gmtime_r(&at.tv_sec, &parts);
  char day[32];
  std::strftime(day, sizeof(day), "%Y-%m-%dT%H:%M:%S", &parts);
  return fmt::format("{}.{:03}Z {} node={} {}", day, at.tv_nsec / 1'000'000, level, id_.value(),
                     printable(text));
}

}  // namespace tally
