// Reads Go's package testing. A test's messages precede its verdict with -test.v, and otherwise
// follow it. Without -test.v, Go names only the tests that fail.
#include <set>

#include "sim/explain/program_log.h"
#include "sim/programs/runners/places.h"
#include "sim/programs/runners/runner_reader.h"

namespace tally::sim::runners {
namespace {

class GoReader : public RunnerReader {
 public:
  void read(std::string_view line, size_t indent, Results& results) override {
    if (indent <= message_indent_) message_indent_ = 0;
    if (message_indent_ > 0) {
      extend(owner(results).reason, line);
    } else if (indent > 0 && is_message(line)) {
      read_message(line, owner(results));
      message_indent_ = indent;
    } else if (!read_announcement(line, results) && !read_verdict(line, results) &&
               !read_end(line, results)) {
      read_panic(line, indent, results);
      if (stage_ == Stage::kResting && !results.failed.empty()) read_epilogue(line, results);
    }
  }

  void conclude(Results& results) const override {
    results.passed_count += passed_leaf_.empty() ? 0 : 1;
    if (!panic_.has_stack) return;
    results.is_cut_short = true;
    FailedTest& test = results.failed.add(panicked_test(results.running.all()), panic_.at);
    test.reason.emplace(test.reason.begin(), before(panic_.message, " [recovered"));
    test.how = panic_.message.starts_with("panic: test timed out ") ? kDoesNotEnd : kCrashes;
    test.place = panic_.place;
  }

 private:
  struct Panic {
    std::string message = {};
    VirtualTime at{};
    bool has_stack = false;  // tells a panic from a log line
    bool is_paused = false;  // the goroutine being printed waits in t.Parallel()
    std::string test = {};   // the first test function in the stack traces
    std::string place = {};
    std::string function = {};  // of the frame being printed
  };

  static bool is_message(std::string_view line) {
    return has(before(line, " "), ".go:") && before(line, " ").ends_with(':');
  }

  static bool is_test(std::string_view name) {
    return name.starts_with("Test") || name.starts_with("Example") || name.starts_with("Fuzz") ||
           name.starts_with("Benchmark");
  }

  // Returns the test's name. The verdict may follow output that lacks a newline.
  static std::string_view verdict(std::string_view line, std::string_view mark) {
    return line.starts_with(mark) || line.ends_with("s)") ? before(after(line, mark), " ") : "";
  }

  // t.Log() looks like t.Fatal(), so the last messages are the most likely cause.
  static void read_message(std::string_view line, FailedTest& test) {
    Reason& reason = test.reason;
    while (reason.size() > 2 || (!reason.empty() && !is_message(reason.front()))) {
      reason.erase(reason.begin());
    }
    extend(reason, line);
    // A logger that writes to t.Log() goes on after the failure.
    if (has(before(line, " "), "_test.go:") || !has(test.place, "_test.go:"))
      test.place = place_at(line);
  }

  FailedTest& owner(Results& results) const {
    return has_failed_ ? results.fail(test_) : results.running.add(test_);
  }

  // A test may run another test program, whose tests do not count.
  bool is_foreign(std::string_view name) const {
    const std::string_view root = before(name, "/");
    return !is_test(root) || (!roots_.empty() && !roots_.contains(root) && root != judged_root_);
  }

  void end_root(std::string_view name, Results& results) {
    if (roots_.erase(std::string(name)) == 0) return;
    // Parallel tests end after all others, so one of them has started that test in a child.
    if (serial_root_ != name && roots_.erase(serial_root_) > 0) results.running.take(serial_root_);
    serial_root_.clear();
  }

  void turn_to(std::string_view name, bool has_failed) {
    test_ = name;
    has_failed_ = has_failed;
    panic_ = {};  // The runner is alive, so any panic was that of a child process.
  }

  bool read_announcement(std::string_view line, Results& results) {
    const size_t at = line.rfind("=== ");
    if (at == line.npos || (at > 0 && stage_ != Stage::kOpen)) return false;
    line.remove_prefix(at + 4);
    if (consume(line, "PAUSE ")) {
      results.running.take(line);
      if (line == serial_root_) serial_root_.clear();
      return true;
    }
    const bool is_new = consume(line, "RUN   ");
    if (!is_new && !consume(line, "CONT  ") && !consume(line, "NAME  ")) return false;
    // Go starts a top-level test only when the previous one has ended or paused.
    if (is_new && serial_root_.empty() && is_test(line) && !has(line, "/")) {
      serial_root_ = line;
      if (roots_.size() < kTestCountMax) roots_.emplace(line.substr(0, kKeptBytesMax));
    }
    if (is_foreign(line)) return true;
    stage_ = Stage::kOpen;
    is_verbose_ = results.has_tests = true;
    results.may_hide_passes = false;
    turn_to(line, /*has_failed=*/false);
    results.running.add(line);
    return true;
  }

  bool read_verdict(std::string_view line, Results& results) {
    const std::string_view failed = verdict(line, "--- FAIL: ");
    const std::string_view passed = verdict(line, "--- PASS: ");
    const std::string_view name = !failed.empty()   ? failed
                                  : !passed.empty() ? passed
                                                    : verdict(line, "--- SKIP: ");
    if (name.empty()) return false;
    if (is_foreign(name) || (failed.empty() && !is_verbose_)) return true;
    if (stage_ != Stage::kOpen) stage_ = Stage::kGuessed;
    judged_root_ = before(name, "/");
    end_root(name, results);
    if (!passed_leaf_.empty() && !name.starts_with(passed_leaf_ + "/")) ++results.passed_count;
    passed_leaf_ = passed;
    if (failed.empty() && passed.empty()) ++results.skipped_count;
    FailedTest messages = results.running.take(name);
    results.note_log(messages);
    turn_to(failed, /*has_failed=*/!failed.empty());
    if (failed.empty()) return true;
    // A subtest fails its parents, whose verdicts come first.
    const std::string_view kept = name.substr(0, kKeptBytesMax);
    for (size_t end = kept.find('/'); end != kept.npos; end = kept.find('/', end + 1)) {
      const FailedTest parent = results.failed.take(kept.substr(0, end));
      if (is_verbose_ && !parent.place.empty()) results.overshadowed.insert(parent);
    }
    FailedTest& test = results.fail(name);
    test.reason = std::move(messages.reason);
    test.place = std::move(messages.place);
    return true;
  }

  // A test program ends with "PASS" or "FAIL", and `go test` adds a line for its package.
  bool read_end(std::string_view line, Results& results) {
    const bool is_package_ok = line.starts_with("ok  \t");
    if (line == "testing: warning: no tests to run") {
      if (!roots_.empty()) return true;
      results.has_empty_run = true;
      appear(Stage::kResting);
    } else if (is_package_ok || line.starts_with("FAIL\t")) {
      // `go test` reports a test that calls os.Exit(0) as a panic, so this "ok" is a child's.
      if (is_package_ok && !roots_.empty()) return true;
      if (is_package_ok) panic_ = {};
      if (is_package_ok && has(line, "\t(cached)")) {
        passed_leaf_.clear();
        results = {.cached_count = 1, .has_empty_run = true};
      } else {
        results.note_run(line.ends_with("[no tests to run]"));
      }
      results.may_hide_passes = !is_verbose_ && results.has_tests;
      stage_ = Stage::kDone;
    } else if (line.ends_with("PASS") || line.ends_with("FAIL")) {
      if (stage_ == Stage::kUnseen || !roots_.empty()) return true;
      if (line.size() > 4 && panic_.has_stack) return true;
      turn_to("", /*has_failed=*/false);
      stage_ = Stage::kResting;
    } else {
      return false;
    }
    return true;
  }

  // TestMain() may check for leaks after the tests, and can then only repeat their exit code.
  static void read_epilogue(std::string_view line, Results& results) {
    if (!is_error_line(line)) return;
    const FailedTest test{"TestMain", {std::string(line)}, results.now, shape_of_line(line)};
    results.overshadowed.insert(test);
    results.note_log(test);
  }

  void read_panic(std::string_view line, size_t indent, Results& results) {
    if (indent > 0) {
      if (panic_.has_stack && panic_.place.empty() && is_users_frame(line))
        panic_.place = place_at(line);
    } else if (line.starts_with("panic: ") || line.starts_with("fatal error: ")) {
      panic_ = {.message = std::string(line.substr(0, kKeptBytesMax)), .at = results.now};
    } else if (line.starts_with("goroutine ") && line.ends_with("]:")) {
      panic_.has_stack = !panic_.message.empty();
      panic_.is_paused = false;
      if (!panic_.has_stack || stage_ != Stage::kUnseen) return;
      results.may_hide_passes = true;
      stage_ = Stage::kResting;
    } else if (line.starts_with("testing.(*T).Parallel(")) {
      panic_.is_paused = true;
    } else if (panic_.has_stack) {
      // A frame looks like "example.org/raft.TestVote.func1(0x0)".
      panic_.function = line.substr(0, kKeptBytesMax);
      if (panic_.is_paused || !panic_.test.empty()) return;
      std::string_view function = after(after_last(line, "/"), ".");
      function = function.substr(0, function.find_first_of(".( "));
      if (function.starts_with("Test") && function != "TestMain") panic_.test = function;
    }
  }

  // A package of Go's own library, such as "sync", is in the folder "src/sync".
  bool is_users_frame(std::string_view file) const {
    const std::string package(before(panic_.function, "."));
    if (!has(file, ".go:") || has(file, "/pkg/mod/") || package.starts_with("panic(")) return false;
    if (has(file, "_test.go:")) return true;
    return !has(file, "/src/" + package + "/") && !has(file, "/src/runtime/") &&
           !file.starts_with("runtime/") && !file.starts_with("testing/");
  }

  // Returns "" if the output does not tell.
  std::string panicked_test(const std::vector<FailedTest>& running) const {
    // Go prints a verdict only for a panic in the test's own goroutine.
    if (has_failed_ && (has(panic_.message, " [recovered") || before(test_, "/") == panic_.test))
      return test_;
    const bool is_alone =
        !running.empty() && before(running.back().name, "/") == running.front().name;
    return is_alone ? running.back().name : panic_.test;
  }

  bool is_verbose_ = false;
  std::set<std::string, std::less<>> roots_;  // top-level tests that await their verdicts
  std::string serial_root_;  // the top-level test that runs and has never paused, or ""
  std::string judged_root_;  // The verdicts of its subtests follow its own verdict.
  // The last verdict's test if it has passed. It counts unless the next verdict is of its subtest.
  std::string passed_leaf_;
  std::string test_;  // owns the next messages
  bool has_failed_ = false;
  size_t message_indent_ = 0;  // Deeper lines continue the message. 0 outside a message.
  Panic panic_;
};

}  // namespace

std::unique_ptr<RunnerReader> go_reader() { return std::make_unique<GoReader>(); }

}  // namespace tally::sim::runners
