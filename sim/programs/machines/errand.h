// An Errand is a command of the cluster file that runs beside a machine's program: `prepare`,
// `setup`, `probe`, or an action. All times are on the clock of that machine.
#pragma once

#include <cstdint>
#include <deque>
#include <optional>
#include <string>
#include <vector>

#include "sim/programs/machines/program.h"
#include "sim/programs/runners/test_output.h"

namespace tally::sim {

class Errand {
 public:
  enum class Shows : uint8_t { kNothing, kResults, kOutput };
  struct Rules {
    std::string name;              // such as "the probe"
    Duration attempt_max;          // an attempt is killed after this time
    bool is_repeated = true;       // until it succeeds
    Shows shows = Shows::kOutput;  // in the trace
    bool is_test = false;          // only then, causes() reads all of its output
  };

  // The first attempt begins in step(). `program` must outlive the errand.
  Errand(Programs& programs, Program& program, ProgramStart command, Rules rules);
  ~Errand();
  Errand(const Errand&) = delete;

  // Call this after the machine has run. Returns when both must run again.
  Time step(Time now);

  bool has_succeeded() const { return has_succeeded_; }
  bool is_over() const { return has_succeeded_ || (!rules_.is_repeated && failure_count_ > 0); }
  uint64_t failure_count() const { return failure_count_; }
  // Returns true if the last attempt that has ended was killed for its time.
  bool is_too_slow() const { return is_too_slow_; }
  // Says why it has not succeeded, such as "the probe exits with the code 1. Its output: ...".
  FailureText failure_text() const;
  // The same in words that other runs share.
  std::string symptom() const;
  // How and where the last attempt has failed: one text for each test that its runner reports, or
  // else one for its crash or exception. Empty if its output tells no more than symptom().
  const std::vector<std::string>& causes() const { return causes_; }

 private:
  void on_line(std::string_view line, const OutputWrites& writes);
  void end_attempt(Time now, const std::optional<ProgramExit>& exit);
  FailureText output_text() const;
  std::vector<std::string> causes_of(const ProgramExit& exit);
  std::string symptom_or(const std::string& how) const;

  Programs& programs_;
  Program& program_;
  const ProgramStart command_;
  const Rules rules_;
  std::optional<int> attempt_;  // see Machine::start_command()
  Time due_at_{};               // the end of the attempt, or the beginning of the next one
  bool has_succeeded_ = false;
  bool is_too_slow_ = false;
  uint64_t failure_count_ = 0;
  std::deque<std::string> last_lines_;  // of the newest attempt
  FailureText last_failure_;
  std::string last_symptom_;
  std::vector<std::string> causes_;
  // Of the newest attempt of a test.
  std::optional<TestOutput> test_output_;
  Endings endings_;
};

}  // namespace tally::sim
