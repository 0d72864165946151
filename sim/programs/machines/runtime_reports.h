// Reads what the runtimes of Go, Rust, Java, Python and Node print at a panic or an uncaught
// exception.
#pragma once

#include <deque>
#include <optional>
#include <string>
#include <vector>

#include "sim/world/scene.h"

namespace tally::sim {

struct PrintedLine {
  VirtualTime at;
  std::string text;
};
using PrintedLines = std::deque<PrintedLine>;

struct RuntimeReport {
  size_t first_line = 0;
  size_t end_line = 0;
  std::vector<std::string> message = {};
  Stack stack = {};  // may have no frames
  // When the report shows why a process has ended.
  enum class Proof : uint8_t {
    kOwnCode,    // if it ends with `exit_code`, however late, or fails at once
    kCodeSoon,   // only if it soon ends with `exit_code`, because any program may print such lines
    kLastWords,  // the same, and nothing but the end follows, because it may have been caught
    kAnyEnd,     // if it ends at once, even with 0, as it does when its last thread has died
  };
  Proof proof = Proof::kOwnCode;
  int exit_code = 0;
  // What it shows if the process goes on. Rust prints a panic before anybody can catch it.
  enum class Thread : uint8_t { kLives, kIsDead, kMayCatch };
  Thread thread = Thread::kLives;
};

// Returns true if the line may be a part of a report whose thread does not live.
bool hints_at_dead_thread(std::string_view line);

// In the order of the lines.
std::vector<RuntimeReport> runtime_reports_in(const PrintedLines& lines);

// The last exception of Java, Python or Node that was logged with its stack trace from the line
// `begin` on, whether or not it was caught. The last line of its message names its cause.
std::optional<RuntimeReport> logged_exception_in(const PrintedLines& lines, size_t begin);

}  // namespace tally::sim
