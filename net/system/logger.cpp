#include "net/system/logger.h"

#include <fmt/format.h>

#include <algorithm>
#include <chrono>
#include <string>

#include "core/text.h"

namespace tally {
namespace {

// The longest burst of lines that event() writes.
constexpr int kEventBurstMax = 10;
// On average, event() writes at most one line in this time.
constexpr Duration kEventInterval = std::chrono::milliseconds(200);
// The maximum length of a line. Stderr may be a pipe that several programs share, and a longer
// write could be mixed with theirs.
constexpr size_t kLineBytesMax = 4096;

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
  lost_count_ = platform_.write_log(out) ? 0 : lost_count_ + 1;
}

void Logger::event(std::string_view text) {
  const Time now = platform_.now();
  const Time paid_at = std::max(events_paid_at_, now) + kEventInterval;
  if (paid_at > now + kEventBurstMax * kEventInterval) {
    // Drop the line. A later line will say how many were dropped.
    ++suppressed_count_;
    return;
  }
  events_paid_at_ = paid_at;
  if (suppressed_count_ > 0) {
    line("info", fmt::format("left out {} because too many events happened at once",
                             counted(suppressed_count_, "line")));
  }
  suppressed_count_ = 0;
  line("info", text);
}

// Returns a complete line of the text log, without its line break.
std::string Logger::format(std::string_view level, std::string_view text) const {
  using std::chrono::milliseconds;
  const std::chrono::sys_time<milliseconds> at(
      std::chrono::duration_cast<milliseconds>(platform_.wall_time()));
  const auto midnight = std::chrono::floor<std::chrono::days>(at);
  const std::chrono::year_month_day date(midnight);
  const int64_t ms = (at - midnight).count();
  return fmt::format("{:04}-{:02}-{:02}T{:02}:{:02}:{:02}.{:03}Z {} node={} {}", int{date.year()},
                     unsigned{date.month()}, unsigned{date.day()}, ms / 3'600'000, ms / 60'000 % 60,
                     ms / 1000 % 60, ms % 1000, level, id_.value(), printable(text));
}

}  // namespace tally
