// Reads JUnit 4's JUnitCore and JUnit 5's ConsoleLauncher. Both name their failures only after the
// last test.
#include <algorithm>

#include "sim/programs/runners/places.h"
#include "sim/programs/runners/runner_reader.h"

namespace tally::sim::runners {
namespace {

class Junit4Reader : public RunnerReader {
 public:
  void read(std::string_view line, size_t /*indent*/, Results& results) override {
    if (line.starts_with("JUnit version 4.")) stage_ = Stage::kOpen;
    if (stage_ != Stage::kOpen) return;
    if (!has_run_) {
      // JUnit prints "." when a test begins, "E" when it fails, and "I" for an ignored test.
      if (consists_of(line, ".EI"))
        results.skipped_count += static_cast<uint64_t>(std::ranges::count(line, 'I'));
      has_run_ = consume(line, "Time: ") && consists_of(line, "0123456789.,");
    } else if (consume(line, "OK (") ||
               (has(line, ",  Failures: ") && consume(line, "Tests run: "))) {
      results.failure_total = number_at(after(line, "Failures: "));
      results.read_failure_count = failure_count_;
      results.passed_count = remainder_of(number_at(line), results.failure_total);
      results.note_run(number_at(line) == 0);
      stage_ = Stage::kDone;
    } else if (line == "FAILURES!!!") {
      test_.clear();
    } else if (consume(line, std::to_string(failure_count_ + 1) + ") ")) {
      ++failure_count_;
      test_ = name_of_junit_test(line);
      // A test fails twice if its @After method fails too.
      if (results.failed.find(test_) != nullptr) test_.clear();
      results.fail(test_);
      trace_ = {};
    } else {
      trace_.read(line, results.fail(test_));
    }
  }

 private:
  bool has_run_ = false;
  uint64_t failure_count_ = 0;
  std::string test_;  // whose stack trace is being printed, or ""
  JavaTrace trace_;
};

// The banner is no opening, because --details=none prints nothing else if all tests pass.
class Junit5Reader : public RunnerReader {
 public:
  void read(std::string_view line, size_t indent, Results& results) override {
    if (line.starts_with("Failures (") && line.ends_with("):")) {
      is_in_failures_ = true;
    } else if (line.starts_with("Test run finished after ") && line.ends_with(" ms")) {
      is_in_failures_ = false;
      has_finished_ = true;
    } else if (has_finished_ && line.starts_with('[') && line.ends_with(']')) {
      read_count(line, results);
    } else if (is_in_failures_) {
      read_failure(line, indent, results);
    }
  }

 private:
  // Reads a row such as "[   2 tests found   ]".
  void read_count(std::string_view line, Results& results) {
    if (has(line, " containers found ")) stage_ = Stage::kOpen;
    if (has(line, " tests found ")) results.note_run(count_of(line, "tests found") == 0);
    // A failed assumption aborts a test.
    results.skipped_count += count_of(line, "tests skipped") + count_of(line, "tests aborted");
    results.passed_count += count_of(line, "tests successful");
    results.failure_total += count_of(line, "tests failed");
    if (has(line, " tests failed ")) stage_ = Stage::kDone;
  }

  void read_failure(std::string_view line, size_t indent, Results& results) {
    if (indent == 2 && has(line, ":")) {
      // The path of display names, such as "JUnit Jupiter:Store:save(int):[2] 7".
      path_ = line;
      source_.clear();
    } else if (indent == 4 && has(line, "Source [className = '")) {
      source_ = before(after(line, "className = '"), "'");
      if (has(line, "methodName = '"))
        source_ += "#" + std::string(before(after(line, "methodName = '"), "'"));
      if (const uint64_t index = number_at(after(path_, ":[")); index > 0)
        source_ += "[" + std::to_string(index) + "]";
    } else if (indent == 4 && !path_.empty() && consume(line, "=> ")) {
      stage_ = Stage::kOpen;
      test_ = source_.empty() ? path_ : source_;
      if (results.failed.find(test_) != nullptr) test_.clear();
      path_.clear();
      trace_ = {};
      trace_.read(line, results.fail(test_));
    } else {
      trace_.read(line, results.fail(test_));
    }
  }

  bool is_in_failures_ = false;
  bool has_finished_ = false;
  std::string path_;
  std::string source_;
  std::string test_;  // whose stack trace is being printed, or ""
  JavaTrace trace_;
};

}  // namespace

std::unique_ptr<RunnerReader> junit4_reader() { return std::make_unique<Junit4Reader>(); }
std::unique_ptr<RunnerReader> junit5_reader() { return std::make_unique<Junit5Reader>(); }

}  // namespace tally::sim::runners
