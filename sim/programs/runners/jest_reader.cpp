// Reads jest, which reports each file when its tests have ended. A name consists of the file and
// the titles: "a.test.js: store saves". Jest shows a retry only with logErrorsBeforeRetry.
#include "sim/programs/runners/places.h"
#include "sim/programs/runners/runner_reader.h"

namespace tally::sim::runners {
namespace {

class JestReader : public RunnerReader {
 public:
  void read(std::string_view line, size_t indent, Results& results) override {
    if (indent <= 1 && read_frame(line, results)) return;
    if (indent == 2 && line.starts_with("●  process.exit called with ")) {
      stage_ = Stage::kOpen;
      test_.clear();
    } else if (indent == 2 && (line == "console.log" || line == "console.error" ||
                               line == "console.warn" || line == "console.info")) {
      appear(Stage::kReporting);
      test_.clear();
    } else if (indent == 2 && consume(line, "● ")) {
      const bool is_failure = has_file_failed_ && line != "Console" && !line.starts_with(' ');
      begin(is_failure ? name_of(line) : "", /*is_retry=*/false, results);
    } else if (!test_.empty()) {
      read_error(line, is_retry_ ? retries_.add(test_) : results.fail(test_));
    }
  }

  void conclude(Results& results) const override { results.may_hide_passes = !has_totals_; }

 private:
  // Returns the file of "FAIL project a.test.js (5.1 s)", or "" for other lines.
  static std::string_view file_in(std::string_view line) {
    if (!consume(line, "PASS ") && !consume(line, "FAIL ")) return "";
    if (line.ends_with(')')) line = line.substr(0, line.rfind(" ("));
    std::string_view file = after_last(line, " ");
    consume(file, "./");
    for (const std::string_view end : {".js", ".jsx", ".mjs", ".cjs", ".ts", ".tsx", ".mts"}) {
      if (file.ends_with(end)) return file;
    }
    return "";
  }

  std::string name_of(std::string_view titles) const {
    if (titles == "Test suite failed to run") return file_;
    std::string name = file_ + ":";
    for (; !titles.empty(); titles = after(titles, " › "))
      name += " " + std::string(before(titles, " › "));
    return name;
  }

  // Reads the lines that jest does not indent.
  bool read_frame(std::string_view line, Results& results) {
    if (const std::string_view file = file_in(line); !file.empty()) {
      // Scripts print such lines too, so they promise no totals.
      appear(Stage::kReporting);
      file_ = file;
      has_file_failed_ = line.starts_with("FAIL");
      for (FailedTest& test : retries_.all()) {
        test.name = name_of(test.name).substr(0, kKeptBytesMax);
        results.retried.insert(test);
      }
      retries_ = TestList();
      test_.clear();
    } else if (consume(line, "LOGGING RETRY ERRORS ")) {
      appear(Stage::kReporting);
      begin(std::string(trimmed(line)), /*is_retry=*/true, results);
    } else if (line.starts_with("Test Suites: ") && line.ends_with(" total")) {
      has_suites_ = true;
      test_.clear();
    } else if (has_suites_ && line.starts_with("Tests: ") && line.ends_with(" total")) {
      results.passed_count = count_of(line, "passed");
      results.failure_total = count_of(line, "failed");
      results.skipped_count = count_of(line, "skipped") + count_of(line, "todo");
      results.note_run(count_of(line, "total") == 0);
      has_totals_ = true;
      stage_ = Stage::kDone;
    } else if (line.starts_with("No tests found, exiting with code ")) {
      results.has_empty_run = has_totals_ = true;
      stage_ = Stage::kDone;
    } else {
      return line.starts_with("RETRY ");
    }
    return true;
  }

  // Jest repeats its failures after the last file, and prints each error of a test on its own.
  void begin(const std::string& name, bool is_retry, Results& results) {
    TestList& list = is_retry ? retries_ : results.failed;
    test_ = list.find(name) == nullptr ? name : "";
    list.add(test_, results.now);
    is_retry_ = is_retry;
    has_message_ended_ = false;
  }

  void read_error(std::string_view line, FailedTest& test) {
    // Jest quotes the source as "> 8 | code".
    const bool is_source = has(line, " |") && consists_of(before(line, " |"), "> 0123456789");
    has_message_ended_ |= is_source || line.starts_with("at ");
    if (line.starts_with("at ") && test.place.empty()) test.place = place_of_javascript_frame(line);
    if (has_message_ended_) return;
    if (test.reason.empty()) {
      if (has(line, "Exceeded timeout of ")) test.how = kDoesNotEnd;
      if (line.starts_with("Jest worker encountered ") ||
          line.starts_with("A jest worker process "))
        test.how = kCrashes;
    }
    extend(test.reason, line);
  }

  std::string file_;
  bool has_file_failed_ = false;
  std::string test_;  // whose error is being printed, or ""
  bool is_retry_ = false;
  bool has_message_ended_ = false;
  TestList retries_;  // precede the line that names their file
  bool has_suites_ = false;
  bool has_totals_ = false;
};

}  // namespace

std::unique_ptr<RunnerReader> jest_reader() { return std::make_unique<JestReader>(); }

}  // namespace tally::sim::runners
