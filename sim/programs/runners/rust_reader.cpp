// Reads Rust's libtest. A panic gives only a reason and no verdict, because a test may expect it.
#include "sim/programs/runners/places.h"
#include "sim/programs/runners/runner_reader.h"

namespace tally::sim::runners {
namespace {

class RustReader : public RunnerReader {
 public:
  void read(std::string_view line, size_t indent, Results& results) override {
    const bool follows_blank = follows_blank_;
    follows_blank_ = line.empty();
    // The final list also has the tests whose verdicts were mixed with other output.
    if (is_in_list_ && indent == 4) {
      results.fail(line);
      listed_.add(line);
      appear(Stage::kResting);
      return;
    }
    is_in_list_ = planned_count_ && line == "failures:";
    if (is_in_list_) listed_ = TestList();
    if (std::string_view rest = line; consume(rest, "running ") && consume_number(rest) &&
                                      (rest == " test" || rest == " tests")) {
      read_opening(number_at(after(line, " ")), follows_blank, results);
    } else if (line.starts_with("test result: ") && has(line, " passed; ")) {
      read_totals(line, results);
    } else if (stage_ == Stage::kOpen && section_.empty() && line.starts_with("test result: ")) {
      // A harness of the user's own imitates libtest, but prints no counts.
      end_test(results);
      results.may_hide_passes = true;
      stage_ = Stage::kDone;
    } else if (is_in_list_) {
      end_test(results);
      section_.clear();
    } else if (section_.empty() && has(line, " ...") &&
               (planned_count_ || line.ends_with(" ... FAILED")) && consume(line, "test ")) {
      end_test(results);
      test_ = before(before(line, " ..."), " - should panic");
      results.running.add(test_);
      appear(planned_count_ ? Stage::kOpen : Stage::kResting);
      read_rest(after(line, " ... "), results);
    } else if (planned_count_) {
      has_cargo_gone_on_ |=
          line.starts_with("Doc-tests ") || (line.starts_with("Running ") && has(line, "/deps/"));
      read_rest(line, results);
    }
  }

  void conclude(Results& results) const override {
    for (const FailedTest& panic : reasons_.all()) {
      if (results.failed.find(panic.name) == nullptr) continue;
      FailedTest& test = results.fail(panic.name);
      test.reason = panic.reason;
      test.place = panic.place;
    }
  }

 private:
  void read_opening(uint64_t count, bool follows_blank, Results& results) {
    if (stage_ == Stage::kOpen) {
      other_count_ = count;
      return;
    }
    planned_count_ = count;
    results.note_run(count == 0);
    // Without libtest's blank line, this may be a log line.
    if (follows_blank || count == 0) stage_ = count == 0 ? Stage::kResting : Stage::kOpen;
  }

  void read_totals(std::string_view line, Results& results) {
    const uint64_t failed_count = count_of(line, "failed");
    const uint64_t passed_count = count_of(line, "passed") + count_of(line, "measured");
    const uint64_t count = passed_count + failed_count + count_of(line, "ignored");
    const bool is_of_other = other_count_ == count &&
                             (planned_count_ != count || has_cargo_gone_on_ || !section_.empty());
    other_count_.reset();
    if (is_of_other) return;
    end_test(results);
    results.passed_count = passed_count;
    results.failure_total = failed_count;
    results.skipped_count = count_of(line, "ignored");
    results.note_run(count == 0);
    // Any failure that the final list lacks was a child's.
    if (failed_count == 0 || failed_count == listed_.size()) {
      for (const FailedTest& test : results.failed.all()) {
        if (failed_count == 0 || listed_.find(test.name) == nullptr) results.failed.take(test.name);
      }
    }
    stage_ = Stage::kDone;
  }

  void read_rest(std::string_view line, Results& results) {
    const std::string& owner = section_.empty() ? test_ : section_;
    if (line == "FAILED" || line == "ok" || before(line, ",") == "ignored") {
      if (line == "FAILED") results.fail(test_);
      if (line == "ok") reasons_.take(test_);
      if (line != "FAILED" && !test_.empty())
        ++(line == "ok" ? results.passed_count : results.skipped_count);
      end_test(results);
    } else if (line.ends_with(" --- FAILED") && after(line, " ") == "--- FAILED") {
      results.fail(before(line, " "));
      appear(Stage::kOpen);
    } else if (line.ends_with(" stdout ----") && consume(line, "---- ")) {
      section_ = before(line, " stdout ----");
      panicked_.clear();
    } else if (has(line, " panicked at ") && consume(line, "thread '")) {
      panicked_ = owner.empty() ? before(line, "'") : owner;  // A test's thread has its name.
      read_panic(after(line, " panicked at "), before(line, "'"), reasons_.add(panicked_));
    } else if (line.empty() || line == "stack backtrace:" || has(line, "RUST_BACKTRACE")) {
      panicked_.clear();
    } else if (!panicked_.empty()) {
      extend(reasons_.add(panicked_).reason, line);
    } else if (line.starts_with("Error: ") || line.starts_with("note: ")) {
      extend(reasons_.add(owner).reason, line);
    }
  }

  // `text` is "src/a.rs:1:30:", or "'message', src/a.rs:1:30" before Rust 1.73.
  static void read_panic(std::string_view text, std::string_view thread, FailedTest& test) {
    extend(test.reason, text);
    // Other threads panic in any order, but the last panic of its own thread has ended the test.
    if (test.place.empty() || thread == test.name)
      test.place =
          text.starts_with('\'') && !has(text, "', ") ? "" : place_at(after_last(text, "', "));
  }

  void end_test(Results& results) {
    results.running.take(test_);
    test_.clear();
    panicked_.clear();
  }

  bool follows_blank_ = false;
  std::optional<uint64_t> planned_count_;
  // The tests of a program that has opened since: a test's child, or the successor of a program
  // that has broken off. Its totals are not the last line of the first program.
  std::optional<uint64_t> other_count_;
  bool has_cargo_gone_on_ = false;
  bool is_in_list_ = false;
  TestList listed_;       // the latest list of failures
  std::string test_;      // awaits its verdict. Only a runner with one thread announces tests.
  std::string section_;   // the test whose captured output is being printed, or ""
  std::string panicked_;  // the test whose panic message is being printed, or ""
  TestList reasons_;
};

}  // namespace

std::unique_ptr<RunnerReader> rust_reader() { return std::make_unique<RustReader>(); }

}  // namespace tally::sim::runners
