// Reads mocha. Its failures follow its totals, so the totals count as its last line. Mocha does not
// show its retries.
#include "sim/programs/runners/places.h"
#include "sim/programs/runners/runner_reader.h"

namespace tally::sim::runners {
namespace {

class MochaReader : public RunnerReader {
 public:
  void read(std::string_view line, size_t indent, Results& results) override {
    if (stage_ == Stage::kReporting) {
      read_failures(line, indent, results);
    } else if (!read_totals(line, indent, results)) {
      read_tree(line, indent);
    }
    blank_count_ = line.empty() ? blank_count_ + 1 : 0;
    if (stage_ == Stage::kReporting && number_ >= failed_count_ && blank_count_ == 2)
      stage_ = Stage::kDone;
  }

 private:
  // Many programs print check marks. Only mocha puts two blank lines and a title before them.
  void read_tree(std::string_view line, size_t indent) {
    if (blank_count_ >= 2 && indent == 2 && !line.empty()) {
      follows_title_ = true;
    } else if (line.empty()) {
      follows_title_ = false;
    } else if (follows_title_ && indent >= 4 && indent % 2 == 0 &&
               (line.starts_with("✔ ") || line.starts_with("✓ "))) {
      stage_ = Stage::kOpen;
    }
  }

  bool read_totals(std::string_view line, size_t indent, Results& results) {
    const std::optional<uint32_t> count = consume_number(line);
    if (indent != 2 || !count) return false;
    if (consume(line, " passing (") && consume_number(line) && line.ends_with(')')) {
      results.passed_count += *count;
      results.note_run(*count == 0);
      stage_ = Stage::kResting;
    } else if (stage_ == Stage::kResting && line == " pending") {
      results.skipped_count += *count;
    } else if (stage_ == Stage::kResting && line == " failing") {
      results.failure_total = failed_count_ = *count;
      results.has_tests = true;
      stage_ = Stage::kReporting;
    } else {
      return false;
    }
    return true;
  }

  // A failure begins with "1) suite". Each further title has a deeper line, and the last ends in
  // ":".
  void read_failures(std::string_view line, size_t indent, Results& results) {
    constexpr size_t kSecondTitleIndent = 7;
    if (indent == 2 && consume(line, std::to_string(number_ + 1) + ") ")) {
      ++number_;
      ++results.read_failure_count;
      test_ = line;
      title_indent_ = kSecondTitleIndent;
      return;
    }
    if (title_indent_ > 0 && indent == title_indent_ && test_.size() < kKeptBytesMax) {
      test_ += " " + std::string(line);
      title_indent_ += 2;
      return;
    }
    if (title_indent_ > 0) {
      title_indent_ = 0;
      if (test_.ends_with(':')) test_.pop_back();
      if (results.failed.find(test_) != nullptr) test_.clear();
      has_frames_ = false;
    }
    FailedTest& test = results.fail(test_);
    if (line.starts_with("at ")) {
      has_frames_ = true;
      if (test.place.empty()) test.place = place_of_javascript_frame(line);
    } else if (!has_frames_) {
      if (test.reason.empty() && line.starts_with("Error: Timeout of ")) test.how = kDoesNotEnd;
      extend(test.reason, line);
    }
  }

  uint64_t blank_count_ = 0;  // of the lines just before this line
  bool follows_title_ = false;
  uint64_t failed_count_ = 0;
  uint64_t number_ = 0;  // of the failure being printed
  std::string test_;
  size_t title_indent_ = 0;  // of the next title of that test. 0 after its last title.
  bool has_frames_ = false;
};

}  // namespace

std::unique_ptr<RunnerReader> mocha_reader() { return std::make_unique<MochaReader>(); }

}  // namespace tally::sim::runners
