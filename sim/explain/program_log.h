// Reads the logs of real programs, whose formats the simulator does not know: it tells errors from
// other lines by their words, and finds the error with which a program's end began.
#pragma once

#include <cstddef>
#include <deque>
#include <map>
#include <string>
#include <string_view>
#include <vector>

#include "sim/plan/failure_text.h"
#include "sim/world/trace_line.h"

namespace tally::sim {

std::string without_colours(std::string_view line);
// True if the line contains `text`, as it was printed or without its colour codes.
bool line_has(std::string_view line, std::string_view text);

// True if a word such as "error" or "cannot" comes before any such as "info" or "warning".
bool is_error_line(std::string_view line);
inline bool is_error(const TraceLine& line) {
  return line.is_log() && is_error_line(without_colours(line.words));
}

bool is_warning_line(std::string_view line);

// True if an error has a word that programs use for their end, such as "fatal" or "assertion".
bool is_fatal_line(std::string_view line);
// True if it has words, but only such as "FATAL" and "failed".
bool says_only_that_it_fails(std::string_view line);

// Returns the words of a line, without those that differ between runs: numbers, dates, paths and
// names in single quotes. Stored scenarios contain shapes, so a change can make them fail.
std::string shape_of_line(std::string_view line);

// The lines with which a program says what is wrong. That is one, unless it only announces the
// cause, as "panicked at main.rs:2:5:" and "=== ASSERTION FAILED ===" do.
class LogQuote {
 public:
  explicit LogQuote(std::string_view line) { add(line); }
  bool wants_more() const;
  void add(std::string_view line);

  // The lines as they can be printed, and the same in one line.
  std::vector<std::string> lines() const;
  std::string text() const;
  // The shapes of the lines, cut short.
  std::string shape() const;
  // The same, and the file on the disk that they name.
  std::string symptom() const;

 private:
  std::vector<std::string> lines_;
};

// What a program has printed since it last ended by itself.
class ProgramLog {
 public:
  void add(VirtualTime at, std::string_view line);
  // The program was killed, so none of its errors so far has ended it.
  void note_restart();

  // The first error of a burst that lasts at least until `since`, or else the last lines, to be
  // appended to a sentence.
  FailureText last_words(VirtualTime since) const;
  // That first error itself, or else the last line if it is an error, or else "".
  std::string last_complaint(VirtualTime since) const;
  // The symptom of that first error, or "" if there is none.
  std::string symptom(VirtualTime since) const;
  bool has_first_error_before(VirtualTime time, VirtualTime since) const;

 private:
  // All errors with one shape.
  struct Error {
    LogQuote first;
    VirtualTime first_at;
    bool was_survived = false;
  };

  void close_last_error();
  const Error* first_error(VirtualTime since) const;

  std::deque<std::string> last_lines_;
  std::vector<Error> errors_;                // oldest first
  std::map<std::string, size_t> positions_;  // in errors_, by shape
  bool is_last_open_ = false;  // the last error may get more lines, and is not in positions_
};

}  // namespace tally::sim
