// Reads what the runtimes of Go, Rust, Java, Python and Node print at a panic or an uncaught
// exception.
#pragma once

#include <deque>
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
  // The runtime ends the process with this code, however long that takes. 0 if it does not, or if
  // programs print the same for an error that they have caught.
  int exit_code = 0;
  bool needs_exit_code = false;  // because any program may print such a line
};

// In the order of the lines.
std::vector<RuntimeReport> runtime_reports_in(const PrintedLines& lines);

}  // namespace tally::sim
