// TracePrinter prints the trace of a simulated run: lines of text that describe the run's events.
// It prints only the lines that the user has selected. On a terminal, it uses colours.
#pragma once

#include <regex.h>

#include <cstdint>
#include <cstdio>
#include <limits>
#include <memory>
#include <string>
#include <string_view>
#include <vector>

#include "sim/world/trace_line.h"

namespace tally::tools {

// Selects lines of a trace. A line is printed only if it passes all filters.
struct TraceFilter {
  int64_t from_ms = 0;
  int64_t to_ms = std::numeric_limits<int64_t>::max();
  std::vector<uint64_t> nodes;  // the lines of these nodes and of faults; empty: all lines
  std::string pattern;          // a regular expression, as for `grep -E`; empty: all lines

  bool selects_all() const { return *this == TraceFilter(); }
  friend bool operator==(const TraceFilter&, const TraceFilter&) = default;
};

class TracePrinter {
 public:
  // Prints to `file`, which must outlive the printer. On a terminal, colours the nodes and wraps
  // long lines, unless the environment variable NO_COLOR is set.
  TracePrinter(const TraceFilter& filter, std::FILE* file);

  // Returns an empty string if the filter is valid, and otherwise an error message.
  const std::string& error() const { return error_; }
  void print(const sim::TraceLine& line) const;

 private:
  bool is_selected(const sim::TraceLine& line, const std::string& text) const;

  struct FreeRegex {
    void operator()(regex_t* regex) const {
      regfree(regex);
      delete regex;
    }
  };

  TraceFilter filter_;
  std::FILE* file_;
  std::string error_;
  std::unique_ptr<regex_t, FreeRegex> regex_;  // null: no pattern, or an invalid one
  bool has_colours_;
  size_t width_;  // how many columns the terminal has; 0: do not wrap lines
};

}  // namespace tally::tools
