// Reads CMake's ctest, for which a test is a whole command. The command's output follows its
// verdict with --output-on-failure, and gives the reason. If that is the output of another runner,
// its failed tests stand in for the command.
#include "sim/programs/runners/places.h"
#include "sim/programs/runners/runner_reader.h"

namespace tally::sim::runners {
namespace {

class CtestReader : public RunnerReader {
 public:
  void read(std::string_view line, size_t indent, Results& results) override {
    if (line.starts_with("Test project /")) {
      // This alone is no opening, because `ctest -N` only lists the tests.
      if (stage_ == Stage::kOpen) {
        ++child_count_;
      } else if (project_ != line) {
        project_ = line;
        other_failures_ = results.failed;
      }
    } else if (child_count_ > 0) {
      if (is_totals(line) || line == "No tests were found!!!") --child_count_;
    } else if (line == "No tests were found!!!" && stage_ != Stage::kOpen) {
      results.has_empty_run = true;
      stage_ = Stage::kDone;
    } else if (is_totals(line)) {
      read_totals(line, results);
    } else if (std::string_view name = line;
               !project_.empty() && consume(name, "Start ") && consume_index(name)) {
      stage_ = Stage::kOpen;
      results.running.add(name);
      test_.clear();
      inner_ = nullptr;
    } else if (stage_ != Stage::kOpen) {
      if (stage_ == Stage::kResting) read_list(line, results);
    } else if (!read_verdict(line, results)) {
      if (inner_ != nullptr) inner_->add(results.now, std::string(indent, ' ').append(line));
      if (!test_.empty()) read_output(line, results.fail(test_));
    }
  }

  void conclude(Results& results) const override {
    for (const auto& [name, output] : outputs_) {
      const TestReport inner = output.report();
      if (results.failed.find(name) == nullptr || (inner.failed.empty() && inner.running.empty()))
        continue;
      FailedTest whole = results.failed.take(name);
      bool is_explained = whole.how.empty();
      for (FailedTest test : inner.failed) {
        test.is_nested = true;
        if (test.name == inner.running && test.how.empty()) test.how = whole.how;
        is_explained |= !test.how.empty();
        results.failed.insert(test);
      }
      if (!inner.running.empty()) {
        results.failed.insert({.name = inner.running,
                               .reason = whole.reason,
                               .at = whole.at,
                               .how = whole.how.empty() ? "breaks off" : whole.how,
                               .is_nested = true});
      } else if (!is_explained) {
        results.failed.insert(whole);
      }
    }
  }

 private:
  // Recognises "50% tests passed, 1 tests failed out of 2" and "100% tests passed out of 2".
  static bool is_totals(std::string_view line) {
    return consume_number(line) && line.starts_with("% tests passed") && has(line, " out of ");
  }

  // Removes " 7: ".
  static bool consume_index(std::string_view& text) {
    text = trimmed(text);
    consume(text, "#");
    return consume_number(text) && consume(text, ": ");
  }

  // Reads "1/2 Test #1: save ....***Failed 0.01 sec". A repetition lacks the "1/2".
  bool read_verdict(std::string_view line, Results& results) {
    if (consume_number(line) && !(consume(line, "/") && consume_number(line) && consume(line, " ")))
      return false;
    if (!consume(line, "Test ") || !consume_index(line) || !has(line, " ...")) return false;
    const std::string_view name = before(line, " ...");
    const std::string_view status = line.substr(name.size());
    results.running.take(name);
    test_.clear();
    inner_ = nullptr;
    outputs_.erase(std::string(name));
    // ctest runs a failed test again with --repeat until-pass, or with --rerun-failed.
    const FailedTest earlier =
        other_failures_.find(name) == nullptr ? results.failed.take(name) : FailedTest();
    if (has(status, "***Skipped") || has(status, "(Disabled)")) {
      ++results.skipped_count;
      if (has(status, "***Skipped")) ++skipped_in_total_count_;
    } else if (has(status, ".   Passed")) {
      ++results.passed_count;
      results.retried.insert(earlier);
    } else {
      test_ = name;
      has_found_check_ = false;
      if (outputs_.size() < kFailedCountMax) inner_ = &outputs_[test_];
      results.fail(name).how = has(status, "***Timeout")     ? kDoesNotEnd
                               : has(status, "***Exception") ? kCrashes
                                                             : "";
    }
    return true;
  }

  // The reason begins at the first failed check of googletest, Catch2, doctest or assert().
  // Without such a check, it consists of the last lines.
  void read_output(std::string_view line, FailedTest& test) {
    constexpr size_t kLastLineCount = 3;
    if (has_found_check_ && line.starts_with("[  FAILED  ] ")) return test_.clear();
    // The verdict about a regular expression ends on a line of its own.
    if (line.empty() || (line.starts_with(']') && line.ends_with(" sec"))) return;
    const bool is_assert = has(line, ": Assertion ");  // begins with the program's name
    const std::string place = place_at(is_assert ? after(line, ": ") : line);
    if (!has_found_check_ && !place.empty() &&
        (is_assert || line.ends_with(": Failure") || line.ends_with(": FAILED:") ||
         has(line, " ERROR: CHECK") || has(line, " ERROR: REQUIRE"))) {
      has_found_check_ = true;
      test.place = place;
      test.reason.clear();
    }
    if (!has_found_check_ && test.reason.size() == kLastLineCount)
      test.reason.erase(test.reason.begin());
    extend(test.reason, line);
  }

  void read_totals(std::string_view line, Results& results) {
    // The total includes skipped tests, but no disabled tests.
    results.passed_count = earlier_passed_count_ +
                           remainder_of(number_at(after(line, " out of ")),
                                        count_of(line, "tests failed") + skipped_in_total_count_);
    earlier_passed_count_ = results.passed_count;
    results.failure_total = count_of(line, "tests failed");
    skipped_in_total_count_ = 0;
    has_verdicts_ = stage_ == Stage::kOpen;
    results.has_tests = true;
    results.running = TestList();
    is_in_list_ = false;
    stage_ = Stage::kResting;
  }

  // Reads "2 - save (Failed)", which labels may follow.
  void read_list(std::string_view line, Results& results) {
    if (line == "The following tests FAILED:" || line == "The following tests did not run:") {
      is_in_list_ = true;
      return;
    }
    is_in_list_ = is_in_list_ && consume_number(line) && consume(line, " - ") && has(line, " (");
    if (!is_in_list_) return;
    const std::string_view status = before(after_last(line, " ("), ")");
    if (status == "Skipped" || status == "Disabled") {
      if (has_verdicts_) return;
      ++results.skipped_count;
      if (status == "Skipped")
        results.passed_count = earlier_passed_count_ = remainder_of(results.passed_count, 1);
      return;
    }
    FailedTest& test = results.fail(line.substr(0, line.rfind(" (")));
    if (status == "Failed") return;
    if (test.reason.empty()) extend(test.reason, status);
    if (status != "Not Run" && status != "BAD_COMMAND")
      test.how = status == "Timeout" ? kDoesNotEnd : kCrashes;
  }

  std::string project_;       // the line that names it, or ""
  TestList other_failures_;   // of earlier projects, whose tests may have the same names
  uint64_t child_count_ = 0;  // runs of ctest in a test's output that have not ended
  std::string test_;          // the failed test whose output is being printed, or ""
  std::map<std::string, TestOutput> outputs_;  // of the failed tests
  TestOutput* inner_ = nullptr;                // the one that is being printed
  bool has_found_check_ = false;
  uint64_t skipped_in_total_count_ = 0;
  uint64_t earlier_passed_count_ = 0;  // in the runs of ctest that have ended
  bool has_verdicts_ = false;          // The last such run has printed a line for each test.
  bool is_in_list_ = false;
};

}  // namespace

std::unique_ptr<RunnerReader> ctest_reader() { return std::make_unique<CtestReader>(); }

}  // namespace tally::sim::runners
