// Reads googletest, and cmocka, which prints the same marks. With --gtest_brief, googletest has no
// opening, and announces no test.
#include "sim/programs/runners/places.h"
#include "sim/programs/runners/runner_reader.h"

namespace tally::sim::runners {
namespace {

class GoogletestReader : public RunnerReader {
 public:
  // A mark may follow output that lacks a newline.
  void read(std::string_view line, size_t /*indent*/, Results& results) override {
    const std::string_view failed = after(line, "[  FAILED  ] ");
    const std::string_view passed = after(line, "[       OK ] ");
    const std::string_view skipped = after(line, "[  SKIPPED ] ");
    if (has(line, "[==========] ")) return read_frame(after(line, "[==========] "), results);
    if (is_in_child_ && name_in(failed) != test_ && name_in(passed) != test_ &&
        name_in(skipped) != test_) {
      return;
    }
    if (has(line, "[ RUN      ] ")) {
      end_test(results);
      test_ = after(line, "[ RUN      ] ");
      results.running.add(test_);
      announces_tests_ = true;
      if (stage_ != Stage::kOpen && has(test_, ".")) stage_ = Stage::kGuessed;
    } else if (!test_.empty() && (!passed.empty() || !skipped.empty())) {
      ++(passed.empty() ? results.skipped_count : results.passed_count);
      end_test(results);
    } else if (is_failure(failed)) {
      results.failed.insert(failure(name_in(failed), results.now));
      appear(Stage::kResting);
      end_test(results);
    } else if (has_ended_ && read_totals(line, results)) {
      return;
    } else if (line.ends_with(": Failure") || !reason_.empty()) {
      if (reason_.empty()) failed_at_ = results.now;
      extend(reason_, line);
    }
  }

  // A test often crashes or hangs because one of its assertions has failed.
  void conclude(Results& results) const override {
    if (!reason_.empty()) results.failed.insert(failure(test_, failed_at_));
  }

 private:
  static std::string_view name_in(std::string_view verdict) {
    return verdict.substr(0, verdict.find_first_of(",: "));
  }

  bool is_failure(std::string_view verdict) const {
    if (verdict.empty()) return false;
    if (!test_.empty()) return name_in(verdict) == name_in(test_);
    return has(before(verdict, " "), ".") || verdict.ends_with("or TearDownTestSuite");
  }

  FailedTest failure(std::string_view name, VirtualTime now) const {
    return {.name = std::string(name.substr(0, kKeptBytesMax)),
            .reason = reason_,
            .at = reason_.empty() ? now : failed_at_,
            .place = reason_.empty() ? "" : place_at(reason_.front())};
  }

  // Reads "Running 2 tests from 1 test suite." or "2 tests from 1 test suite ran."
  void read_frame(std::string_view line, Results& results) {
    std::string_view rest = after(line, "Running ");
    const std::optional<uint32_t> count = consume_number(rest);
    if (count && rest.starts_with(" test")) {
      is_in_child_ = !test_.empty();
      if (is_in_child_) return;
      ++open_count_;
      results.note_run(*count == 0);
      stage_ = Stage::kOpen;
      has_ended_ = false;
      announces_tests_ = true;
    } else if (is_in_child_) {
      is_in_child_ = false;
    } else if (stage_ == Stage::kOpen || (has(line, " test") && has(line, " ran."))) {
      if (stage_ != Stage::kOpen) results.note_run(line.starts_with("0 tests"));
      open_count_ = remainder_of(open_count_, 1);
      end_test(results);
      stage_ = open_count_ > 0 ? Stage::kOpen : Stage::kResting;
      has_ended_ = true;
      needs_totals_ = !announces_tests_;
      announces_tests_ = false;
    }
  }

  bool read_totals(std::string_view line, Results& results) const {
    if (consume(line, "[  PASSED  ] ")) {
      if (needs_totals_) results.passed_count += number_at(line);
    } else if (consume(line, "[  SKIPPED ] ")) {
      if (needs_totals_) results.skipped_count += number_at(line);
    } else if (line.ends_with(" FAILED TEST") || line.ends_with(" FAILED TESTS")) {
      results.failure_total = number_at(line);
    } else if (has(line, " DISABLED TEST") && consume(line, "YOU HAVE ")) {
      results.skipped_count += number_at(line);
    } else {
      return false;
    }
    return true;
  }

  void end_test(Results& results) {
    results.running.take(test_);
    test_.clear();
    reason_.clear();
    is_in_child_ = false;
    // Programs that imitate the marks often print neither the opening nor the last line.
    if (stage_ == Stage::kGuessed) stage_ = Stage::kResting;
  }

  std::string test_;          // "" between tests
  bool is_in_child_ = false;  // That test has started googletest again.
  Reason reason_;
  VirtualTime failed_at_{};  // valid unless reason_ is empty
  uint64_t open_count_ = 0;  // programs that owe their last line. Several may run at once.
  bool announces_tests_ = false;
  bool has_ended_ = false;
  bool needs_totals_ = false;  // The program that has ended has printed no line for each test.
};

}  // namespace

std::unique_ptr<RunnerReader> googletest_reader() { return std::make_unique<GoogletestReader>(); }

}  // namespace tally::sim::runners
