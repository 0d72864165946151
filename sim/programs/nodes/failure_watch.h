// FailureWatch reports how a node fails: an exit without a cause, a process that crashes, and a
// line that `fails_when` or a sanitizer marks. A node may outlive the last two. So it waits a
// moment, because the cause may follow in the next line, and an end of the whole node says more.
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

  // `path` is that of a log file, or "".
  void on_line(std::string_view line, const std::string& path = {});
  // `when` is for the message.
  void on_crash(const Ending& crash, std::string when);
  bool has_crash() const { return crash_.has_value(); }
  // Returns how long it still waits before report(), or nullopt if it has seen nothing.
  std::optional<Duration> time_left() const;
  // These report that the whole node has ended. A marked line counts as a part of that.
  // REQUIRES: has_crash()
  void report_crash();
  void report_exit(const std::string& when, const std::string& rule, const FailureText& advice);
  // Reports the first failure that it has seen, if any.
  void report();
  // Reports all, so that a known one hides no other.
  void finish();

 private:
  struct Marked {
    LogQuote quote;
    std::string matched;  // the text of `fails_when` that it contains, or "" for a sanitizer
    VirtualTime at;
    std::string path;

    std::string symptom() const;
  };

  struct Crash {
    Ending end;
    std::string when;
  };

  void drop_lines_of_data();
  std::string with_first_line(const std::string& symptom) const;
  Finding finding_of(const Marked& marked) const;
  void report_line(const Marked& marked) { programs_.findings.report(finding_of(marked)); }

  Programs& programs_;
  const Program& program_;
  const std::string name_ = programs_.name_of(programs_.who(program_.number()));
  std::vector<Marked> lines_;
  std::optional<Crash> crash_;
  std::optional<VirtualTime> seen_at_;  // the first of these
};

}  // namespace tally::sim
