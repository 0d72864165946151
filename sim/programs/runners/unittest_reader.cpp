// Reads Python's unittest. Without -v, it shows itself only in the report after its last test.
#include <algorithm>

#include "sim/programs/runners/places.h"
#include "sim/programs/runners/runner_reader.h"

namespace tally::sim::runners {
namespace {

class UnittestReader : public RunnerReader {
 public:
  void read(std::string_view line, size_t indent, Results& results) override {
    const bool is_title = follows_rule_;
    follows_rule_ = line.size() == 70 && consists_of(line, "=");
    if (run_count_ && !line.empty()) {
      if (read_status(line, results)) return;
      run_count_.reset();
    }
    if (is_title && (consume(line, "FAIL: ") || consume(line, "ERROR: ") ||
                     consume(line, "UNEXPECTED SUCCESS: "))) {
      read_title(line, results);
    } else if (is_last_line(line)) {
      run_count_ = number_at(after(line, "Ran "));
      results.note_run(*run_count_ == 0);
      results.is_in_doubt = open_test_count_ > 0;
      results.passed_count += *run_count_;
      test_.clear();
      stage_ = Stage::kResting;
    } else if (test_.empty() || follows_rule_) {
      test_.clear();
      read_progress(line);
    } else if (line.starts_with("File \"")) {
      // The innermost frame comes last.
      FailedTest& test = results.fail(test_);
      test.reason.clear();
      extend(test.reason, line);
      if (std::string place = place_of_python_frame(line); !place.empty()) test.place = place;
    } else if (indent == 0 && !line.starts_with("-----")) {
      extend(results.fail(test_).reason, line);
    }
  }

 private:
  static bool is_last_line(std::string_view line) {
    return consume(line, "Ran ") && consume_number(line) &&
           (consume(line, " tests in ") || consume(line, " test in ")) && consume_number(line);
  }

  // Recognises "test_b (a.Log.test_b)", or "test_b (a.Log)" before Python 3.11.
  static bool begins_with_test(std::string_view line) {
    const std::string_view method = before(line, " (");
    const std::string_view id = before(after(line, " ("), ")");
    const std::string_view last = after_last(id, ".");
    return method.starts_with("test") && !has(method, " ") && has(id, ".") && !has(id, " ") &&
           (last == method || (!last.empty() && last[0] >= 'A' && last[0] <= 'Z'));
  }

  void read_progress(std::string_view line) {
    if (begins_with_test(line) && after(line, ")").starts_with(" ...")) stage_ = Stage::kOpen;
    for (std::string_view rest = line; has(rest, " ..."); rest = after(rest, " ..."))
      ++open_test_count_;
    const std::string_view last = after_last(line, " ... ");
    if (last == "ok" || last == "FAIL" || last == "ERROR" || last.starts_with("skipped ") ||
        last == "expected failure" || last == "unexpected success")
      --open_test_count_;
    // A mark follows the output of its test, so it begins a line.
    const std::string_view marks = line.substr(0, line.find_first_not_of(".sxEFu"));
    has_pass_mark_ |= has(marks, ".") || (marks == line && has(marks, "x")) || line == "ok" ||
                      line.ends_with(" ... ok") || line.ends_with("expected failure");
    has_skip_mark_ |= (marks == line && has(marks, "s")) || has(line, "skipped ");
  }

  void read_title(std::string_view line, Results& results) {
    const std::string method(before(line, " "));
    test_ = before(after(line, " ("), ")");
    const bool is_fixture = method.starts_with("setUp") || method.starts_with("tearDown");
    if (test_.empty()) {
      test_ = line;
    } else if (!is_fixture && !test_.ends_with("." + method)) {
      test_ += "." + method;
    }
    results.fail(test_);
    ++results.read_failure_count;
    if (is_fixture || begins_with_test(line)) stage_ = Stage::kOpen;
  }

  // Reads "OK (skipped=1)" or "FAILED (failures=1, errors=2)".
  bool read_status(std::string_view line, Results& results) {
    const std::string_view word = before(line, " (");
    if (word != "OK" && word != "FAILED" && word != "NO TESTS RAN") return false;
    results.skipped_count = number_at(after(line, "skipped="));
    results.failure_total = number_at(after(line, "(failures=")) +
                            number_at(after(line, "errors=")) +
                            number_at(after(line, "unexpected successes="));
    const uint64_t other_count = results.skipped_count + results.failure_total;
    // Skipped classes and subtests count as skipped, but not as run. So only the marks can tell
    // whether a test has passed beside them.
    const uint64_t passed_count_min = has_pass_mark_ && *run_count_ > 0 ? 1 : 0;
    results.passed_count -=
        *run_count_ - std::max(remainder_of(*run_count_, other_count), passed_count_min);
    results.may_hide_passes =
        !has_skip_mark_ && *run_count_ > 0 && results.skipped_count > *run_count_;
    stage_ = Stage::kDone;
    return true;
  }

  int64_t open_test_count_ = 0;  // that -v has announced, and that have no result yet
  bool follows_rule_ = false;
  bool has_pass_mark_ = false;
  bool has_skip_mark_ = false;
  std::string test_;                   // whose traceback is being printed, or ""
  std::optional<uint64_t> run_count_;  // from the line "Ran 3 tests", until the status follows
};

}  // namespace

std::unique_ptr<RunnerReader> unittest_reader() { return std::make_unique<UnittestReader>(); }

}  // namespace tally::sim::runners
