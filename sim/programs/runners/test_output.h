// Learns from a command's output which test runner it starts, and whether each test has passed, has
// failed, was skipped or was retried. README.md lists the runners. Nothing here decides a verdict.
#pragma once

#include <cstdint>
#include <memory>
#include <set>
#include <string>
#include <string_view>
#include <vector>

#include "sim/world/event_queue.h"

namespace tally::sim {

struct FailedTest {
  std::string name;  // as the runner's own filter takes it, and the same in every run
  // The few lines that say why, such as "raft_test.go:81: no leader". May be empty.
  std::vector<std::string> reason = {};
  VirtualTime at{};  // when the failure first showed
  // Where it has failed, such as "store_test.go:15": a file without its folder, and a line, in the
  // user's own code if the output allows. "" if the output does not tell.
  std::string place = {};
  // "" for a failed check or an exception. Otherwise what the runner reports, without numbers that
  // vary: "does not end" for the runner's own timeout, or "crashes".
  std::string how = {};
  bool is_nested = false;  // It is a test of a runner that ctest has started.

  std::string log_name() const { return name + " " + place; }
};

struct TestReport {
  std::vector<FailedTest> failed = {};  // each once, in the order of their failures
  // The test that has begun and not ended, or "" if the output does not tell.
  std::string running = {};
  // The runner has given up before its last test, as Go does after a panic.
  bool is_cut_short = false;
  // The runner says that it has run no test.
  bool is_empty = false;
  // The output has a TAP plan, or its version line. Its verdict then holds even if the code is 0.
  bool is_tap = false;
  // How such output breaks its plan, such as "it has planned 5 tests, and run 3", or "".
  std::string broken_plan = {};
  // Such as "pytest", or the first of several runners. "" if no known runner has opened, or if its
  // output cannot tell whether any test has passed.
  std::string runner = {};
  // Sums over all runners. An expected failure counts as passed, and so does a retried test.
  uint64_t passed_count = 0;
  uint64_t skipped_count = 0;
  uint64_t cached_count = 0;  // packages whose earlier results Go has repeated; they do not count
  uint64_t unread_failure_count = 0;  // by which the runners' totals exceed what `failed` explains
  // These have failed, and then passed when the runner tried them again. None is in `failed`. The
  // name is "a test" if the runner only counts its retries.
  std::vector<FailedTest> retried = {};
  // A runner has opened, and its last line has not come. It may still have exited with the code 0.
  // This also holds after a crash or a hang, which the other fields may explain already.
  bool lacks_last_line = false;
  // False if all of `failed` may be mere log lines, or the output of a test that tests a runner.
  bool has_sure_failure = false;
  // These may have failed too, but the runner says no more than for one in `failed`.
  std::vector<FailedTest> overshadowed = {};
  // The name and the place of each test that would be among those, had another one failed.
  std::set<std::string> logged = {};
};

class TestOutput {
 public:
  TestOutput();
  ~TestOutput();

  // A line of stdout or stderr, without colours. The last ones may be cut short.
  void add(VirtualTime at, std::string_view line);
  TestReport report() const;

 private:
  struct Readers;
  const std::unique_ptr<Readers> readers_;
};

}  // namespace tally::sim
