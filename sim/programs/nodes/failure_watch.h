// FailureWatch reports the failures that a node may outlive: a process that crashes, and a line
// that `fails_when` or a sanitizer marks. It waits a moment, because the cause may follow in the
// next line, and because an end of the whole node says more.
#pragma once

#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "sim/programs/machines/program.h"

namespace tally::sim {

class FailureWatch {
 public:
  FailureWatch(Programs& programs, const Program& program)
      : programs_(programs), program_(program) {}

  void on_line(std::string_view line);
  // Returns false if the crash is no violation. With `may_abort`, SIGABRT is a deliberate end.
  bool take(const Crash& crash, bool may_abort);
  bool has_crash() const { return crash_.has_value(); }
  // Returns how long it still waits before report(), or nullopt if it has seen nothing.
  std::optional<Duration> time_left() const;
  // Returns the symptom of a node's end, with the marked line that counts as a part of it.
  std::string with_first_line(const std::string& symptom) const;
  // Reports the first failure that it has seen, if any.
  void report();
  // Reports all, so that a known one hides no other.
  void finish();

 private:
  struct Marked {
    LogQuote quote;
    std::string matched;  // the text of `fails_when` that it contains, or "" for a sanitizer
    VirtualTime at;

    std::string symptom() const;
  };

  void report_line(const Marked& marked);

  Programs& programs_;
  const Program& program_;
  std::vector<Marked> lines_;
  std::optional<Crash> crash_;
  VirtualTime crashed_at_{};
  std::optional<VirtualTime> seen_at_;  // the first of these
};

}  // namespace tally::sim
