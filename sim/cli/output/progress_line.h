// Tells on stderr how far a command has come: a terminal gets one line that changes, and a log gets
// a new line now and then.
#pragma once

#include <chrono>
#include <functional>
#include <string>

namespace tally::tools {

class ProgressLine {
 public:
  // Shows nothing in a log, and nothing in the first second.
  ProgressLine();
  explicit ProgressLine(std::chrono::nanoseconds log_period);
  bool is_on_terminal() const { return is_terminal_; }
  // Calls `text` only if a line is due.
  void show(const std::function<std::string()>& text);
  // Call this before printing anything else.
  void clear();

 private:
  using Clock = std::chrono::steady_clock;

  const bool is_terminal_;
  const std::chrono::nanoseconds period_;
  const Clock::time_point began_ = Clock::now();
  Clock::time_point due_;
  bool is_shown_ = false;
};

}  // namespace tally::tools
