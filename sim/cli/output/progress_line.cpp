#include "sim/cli/output/progress_line.h"

#include <fmt/format.h>
#include <unistd.h>

#include <cstdio>
#include <utility>

#include "sim/cli/output/output.h"

namespace tally::tools {

ProgressLine::ProgressLine() : ProgressLine(std::chrono::years(100)) { due_ = began_ + period_; }

ProgressLine::ProgressLine(std::chrono::nanoseconds log_period)
    : is_terminal_(isatty(STDERR_FILENO) != 0),
      period_(is_terminal_ ? std::chrono::seconds(1) : log_period),
      due_(is_terminal_ ? began_ : began_ + period_) {}

// These use fputs(), which does not throw: a full log must not end the sweep.
void ProgressLine::show(const std::function<std::string()>& text) {
  const Clock::time_point now = Clock::now();
  if (now < due_) return;
  due_ = now + period_;
  const auto seconds = (now - began_) / std::chrono::seconds(1);
  const std::string line = is_terminal_ ? "\r\x1b[K" + text()
                                        : fmt::format("{}: [{}:{:02}] {}\n", program_name(),
                                                      seconds / 60, seconds % 60, text());
  std::fputs(line.c_str(), stderr);
  is_shown_ = is_terminal_;
}

void ProgressLine::clear() {
  if (std::exchange(is_shown_, false)) std::fputs("\r\x1b[K", stderr);
}

}  // namespace tally::tools
