// Reads pytest. Only its short summary and the lines of -v have full ids, such as
// a.py::Log::test_b. The reason is in a section of its own, with a title such as Log.test_b.
// With -q, pytest has no opening. With -qq, it has no last line either.
#include "sim/programs/runners/places.h"
#include "sim/programs/runners/runner_reader.h"

namespace tally::sim::runners {
namespace {

class PytestReader : public RunnerReader {
 public:
  void read(std::string_view line, size_t indent, Results& results) override {
    if (indent > 0) return read_native_frame(line);
    const bool is_heading = line.starts_with("=") && line.ends_with("=") && has(line, "= ");
    // The opening may follow a test's id, which lacks a newline.
    if (has(line, "= test session starts =")) return open();
    if (is_heading) line = before(after(line, "= "), " =");
    if (child_count_ > 0) {
      if (is_heading && is_totals(line)) --child_count_;
    } else if (is_totals(line)) {
      read_totals(line, is_heading, results);
    } else if (is_heading) {
      read_heading(line, results);
    } else if (has_opening_ && line.starts_with("Results (") && line.ends_with("s):")) {
      end(results);  // The plugin pytest-pretty prints this instead of the totals.
    } else if (line.starts_with("!!") && (has(line, "! stopping after ") ||
                                          has(line, "! Interrupted: ") || has(line, ".Exit: "))) {
      results.is_cut_short = true;
    } else if (part_ == Part::kProgress) {
      read_progress(line, results);
    } else if (part_ == Part::kFailures) {
      read_section(line, results);
    } else {
      read_summary(line, results);
      if (!has_opening_) read_quiet_progress(line);
    }
  }

  void conclude(Results& results) const override {
    results.may_hide_passes = !has_counts_;
    // With --timeout-method=thread, the plugin pytest-timeout ends the process.
    if (has_timed_out_) results.fail(test_).how = kDoesNotEnd;
    // An option such as -rs leaves the failures out of the summary.
    if (results.failed.empty()) {
      results.failed = sections_;
      results.read_failure_count = section_count_;
    }
    TestList sections = sections_;
    for (const FailedTest& listed : results.failed.all()) {
      std::string title(has(listed.name, "::") ? after(listed.name, "::") : listed.name);
      while (has(before(title, "["), "::")) title.replace(title.find("::"), 2, 1, '.');
      FailedTest& test = results.fail(listed.name);
      FailedTest section = sections.take(title);
      if (!section.reason.empty()) test.reason = std::move(section.reason);
      test.place = std::move(section.place);
      if (!test.reason.empty() && test.reason[0].starts_with("Failed: Timeout "))
        test.how = kDoesNotEnd;
    }
  }

 private:
  enum class Part { kOther, kProgress, kFailures, kSummary };

  // Returns the id before `separator`, which may also occur among the parameters in brackets.
  static std::string_view id_of(std::string_view line, const std::string& separator) {
    if (!has(before(line, separator), "[")) return before(line, separator);
    return line.substr(0, before(line, "]" + separator).size() + 1);
  }

  // Recognises "2 failed, 1 passed in 0.06s".
  bool is_totals(std::string_view line) const {
    std::string_view time = after(line, " in ");
    if (!consume_number(time) || !consume(time, ".") || !consume_number(time)) return false;
    if (time != "s" && time != " seconds" && !time.starts_with("s (")) return false;
    if (line.starts_with("no tests ran in ")) return true;
    if (has_opening_) return line.starts_with("no tests ") || consume_number(line);
    if (!consume_number(line) || !consume(line, " ")) return false;
    const std::string_view word = before(before(line, " in "), ",");
    return word == "passed" || word == "failed" || word == "skipped" || word == "deselected" ||
           word == "xfailed" || word == "xpassed" || word == "error" || word == "errors";
  }

  void open() {
    if (stage_ == Stage::kOpen || stage_ == Stage::kReporting) {
      ++child_count_;
      return;
    }
    stage_ = Stage::kOpen;
    part_ = Part::kProgress;
    has_opening_ = true;
  }

  void end(Results& results) {
    results.running = TestList();
    has_timed_out_ = false;
    stage_ = Stage::kDone;
  }

  void read_totals(std::string_view line, bool is_heading, Results& results) {
    const uint64_t failed_count =
        count_of(line, "failed") + count_of(line, "error") + count_of(line, "subtests failed");
    // Totals that do not fit this session are a test's output.
    if ((has_opening_ && !is_heading) || (is_in_capture_ && failed_count == 0)) return;
    end(results);
    results.passed_count =
        count_of(line, "passed") + count_of(line, "xfailed") + count_of(line, "xpassed");
    results.skipped_count = count_of(line, "skipped");
    results.failure_total = failed_count;
    const bool has_run = results.passed_count + results.skipped_count + failed_count > 0;
    const std::string_view first = before(before(line, " in "), ",");
    // With --collect-only, or with the states of a plugin, the totals have other words.
    has_counts_ = has_run || first == "no tests ran" || after(first, " ") == "deselected" ||
                  after(first, " ").starts_with("warning");
    if (has_counts_) results.note_run(!has_run);
    // The count includes the reruns of tests that have failed in the end.
    if (count_of(line, "rerun") > 0 && failed_count == 0 && results.retried.empty())
      results.retried.add(kUnnamedTest, results.now);
  }

  void read_heading(std::string_view title, Results& results) {
    if (title == "FAILURES" || title == "ERRORS") {
      part_ = Part::kFailures;
    } else if (title == "PASSES" || title == "XFAILURES" || title == "warnings summary") {
      part_ = Part::kOther;
    } else if (title == "short test summary info" || title == "rerun test summary info") {
      part_ = Part::kSummary;
      if (!has_opening_) stage_ = Stage::kResting;
    } else {
      return;
    }
    results.running = TestList();
    has_timed_out_ = is_in_capture_ = false;
    title_.clear();
  }

  // A full row of marks, such as "..s. [ 40%]", shows that more tests are due.
  void read_quiet_progress(std::string_view line) {
    constexpr size_t kRowBytesMin = 79;
    if (line.ends_with("[100%]")) {
      if (stage_ == Stage::kOpen) stage_ = Stage::kResting;
    } else if (line.size() >= kRowBytesMin && line.ends_with("%]") &&
               consists_of(line.substr(0, line.rfind(" [")), ".sxXFER")) {
      stage_ = Stage::kOpen;
    }
  }

  void read_progress(std::string_view line, Results& results) {
    if (line.starts_with("+++") && has(line, "+ Timeout +")) has_timed_out_ = true;
    // A worker of pytest-xdist reports "[gw0] [ 50%] PASSED a.py::test_b".
    if (line.starts_with("[gw") && has(line, ".py::")) {
      line = after(line, "] ");
      if (line.starts_with('[')) line = after(line, "] ");
      has_workers_ = true;
      read_verdict(before(line, " "), before(after(line, " "), " <- "), results);
      return;
    }
    if (line.starts_with("scheduling tests via ")) has_workers_ = true;
    if (has(before(line, " "), ".py::")) {
      if (!has_workers_) results.running.take(test_);
      test_ = id_of(line, " ");
      results.running.add(test_);
      line.remove_prefix(test_.size());
      // An inherited test has "<- base.py" after its id.
      if (consume(line, " <- ")) line = after(line, " ");
    }
    // With -s, the test's own output separates the id from the verdict.
    line = trimmed(line.ends_with("%]") ? line.substr(0, line.rfind('[')) : line);
    if (!test_.empty() && read_verdict(line, test_, results)) test_.clear();
  }

  bool read_verdict(std::string_view word, std::string_view id, Results& results) {
    if (word == "FAILED" || word == "ERROR") {
      results.fail(id);
    } else if (word == "RERUN") {
      results.retried.add(id, results.now);
    } else if (word.starts_with("SKIPPED")) {
      ++results.skipped_count;
    } else if (word == "PASSED" || word.starts_with("XFAIL") || word.starts_with("XPASS")) {
      ++results.passed_count;
    } else {
      return false;
    }
    results.running.take(id);
    has_timed_out_ = false;
    return true;
  }

  void read_section(std::string_view line, Results& results) {
    // A row of "_ _ _" only separates two frames.
    if (line.starts_with('_') && line.ends_with('_') && has(line, "_ ") &&
        !line.starts_with("_ _ ")) {
      line = after(line.substr(0, line.rfind(" _")), "_ ");
      if (consume(line, "ERROR at ")) line = after(line, " of ");
      consume(line, "ERROR collecting ");
      ++section_count_;
      // Tests of two files can share a title. Later ones keep the reason from the summary.
      title_ = sections_.add(line, results.now).reason.empty() ? line : "";
      is_in_capture_ = false;
      if (!has_opening_) stage_ = Stage::kReporting;
    } else if (line.starts_with('-') && has(line, "- Captured ")) {
      title_.clear();
      is_in_capture_ = true;
    } else if (line.starts_with("worker '") && has(line, "' crashed while running '")) {
      const std::string_view id = after(line, "' crashed while running '");
      results.fail(id.substr(0, id.rfind('\''))).how = kCrashes;
    } else if (consume(line, "E  ")) {
      extend(sections_.add(title_).reason, line);
    } else if (has(before(line, " "), ".py:")) {
      FailedTest& section = sections_.add(title_);
      if (has(line, ": ") && !has(line, ": in ")) extend(section.reason, line);
      // The innermost frame comes last.
      if (!is_python_library(before(line, ":")) && !place_at(line).empty())
        section.place = place_at(line);
    }
  }

  // For --tb=native.
  void read_native_frame(std::string_view line) {
    if (part_ != Part::kFailures || child_count_ > 0) return;
    if (std::string place = place_of_python_frame(line); !place.empty())
      sections_.add(title_).place = std::move(place);
  }

  void read_summary(std::string_view line, Results& results) {
    const bool is_rerun = consume(line, "RERUN ");
    if (line.starts_with("SUBFAILED") && has(line, ".py::")) {
      // The subtest's parameters precede the id of its test.
      line.remove_prefix(line.rfind(' ', line.find(".py::")) + 1);
    } else if (!is_rerun && !consume(line, "FAILED ") && !consume(line, "ERROR ")) {
      return;
    }
    if (part_ != Part::kSummary && !has(before(line, " "), ".py::")) return;
    appear(Stage::kResting);
    if (!is_rerun) ++results.read_failure_count;
    const std::string_view id = id_of(line, " - ");
    Reason& reason = (is_rerun ? results.retried : results.failed).add(id, results.now).reason;
    if (reason.empty()) extend(reason, after(line.substr(id.size()), " - "));
  }

  bool has_opening_ = false;
  bool has_counts_ = false;
  bool has_workers_ = false;
  uint64_t child_count_ = 0;  // sessions that tests have started, and that have not ended
  Part part_ = Part::kOther;
  std::string test_;  // the id that awaits its verdict, or ""
  bool has_timed_out_ = false;
  std::string title_;           // of the traceback being printed, or ""
  bool is_in_capture_ = false;  // A failed test's own output is being printed.
  TestList sections_;
  uint64_t section_count_ = 0;
};

}  // namespace

std::unique_ptr<RunnerReader> pytest_reader() { return std::make_unique<PytestReader>(); }

}  // namespace tally::sim::runners
