// Reads the Test Anything Protocol, and the summary that Perl's prove prints in its place. The last
// line of TAP is its plan, or the last test of a plan that has come first.
#include <cctype>
#include <map>
#include <utility>

#include "core/text.h"
#include "sim/programs/runners/places.h"
#include "sim/programs/runners/runner_reader.h"

namespace tally::sim::runners {
namespace {

class TapReader : public RunnerReader {
 public:
  void read(std::string_view line, size_t indent, Results& results) override {
    // Go's last line shows that what looked like a plan was a range in a log.
    if (line == "PASS" && stage_ == Stage::kGuessed && !has_sure_result_ && run_count_ == 0) {
      planned_count_.reset();
      results.may_hide_passes = true;
      stage_ = Stage::kDone;
      return;
    }
    read_line(line, indent, results);
    if (stage_ == Stage::kDone) return;
    const bool is_due =
        has_begun() && (awaits_plan_ || !planned_count_ || *planned_count_ > run_count_);
    if (is_in_prove_ || (is_due && has_version_)) {
      stage_ = Stage::kOpen;
    } else if (is_due) {
      stage_ = Stage::kGuessed;
    } else if (has_begun() || !results.failed.empty() || results.is_tap) {
      stage_ = yaml_indent_ > 0 ? Stage::kReporting : Stage::kResting;
    }
  }

  void conclude(Results& results) const override {
    if (!has_begun()) return;
    results.is_tap = true;
    if (!results.broken_plan.empty()) return;
    if (!planned_count_) {
      results.broken_plan = "it has run " + counted(run_count_, "test") + ", and printed no plan";
    } else if (*planned_count_ != run_count_) {
      results.broken_plan = "it has planned " + counted(*planned_count_, "test") + ", and run " +
                            with_commas(run_count_);
    } else {
      results.note_run(run_count_ == 0);
    }
  }

 private:
  struct Subtest {
    std::string name;
    size_t indent;
  };

  static std::string directive(std::string_view comment) {
    std::string word(trimmed(comment.substr(0, kKeptBytesMax)).substr(0, 4));
    for (char& c : word) c = static_cast<char>(std::toupper(static_cast<unsigned char>(c)));
    return word == "TODO" || word == "SKIP" ? word : "";  // allow(unfinished): a word of TAP
  }

  // Recognises "t/a.t .... ok", which may follow the time of day.
  static bool is_file_of_prove(std::string_view line) {
    if (line.starts_with('[')) line = after(line, "] ");
    const std::string_view dots = before(after(line, " "), " ");
    return before(line, " ").ends_with(".t") && dots.size() > 1 && consists_of(dots, ".");
  }

  bool has_begun() const { return has_version_ || planned_count_ || has_sure_result_; }

  void read_line(std::string_view line, size_t indent, Results& results) {
    if (!line.empty() && indent < yaml_indent_) yaml_indent_ = 0;
    if (yaml_indent_ > 0) {
      read_yaml(line, indent, results);
    } else if (line == "---") {
      yaml_indent_ = indent;
    } else if (indent == 0 && line.starts_with("TAP version ")) {
      has_version_ = true;
      awaits_plan_ |= planned_count_.value_or(0) <= run_count_;
    } else if (consume(line, "1..")) {
      const auto count = consume_number(line);
      if (indent > 0 || !count || !(line.empty() || line.starts_with(" #"))) return;
      planned_count_ = planned_count_.value_or(0) + *count;
      if (*count == 0 && !line.empty()) ++results.skipped_count;
      awaits_plan_ = false;
      test_.clear();
    } else if (consume(line, "Bail out!")) {
      results.is_cut_short = results.is_tap = true;
      results.broken_plan = "it has bailed out";
      if (!line.empty())
        results.broken_plan += ": " + std::string(trimmed(line).substr(0, kKeptBytesMax));
    } else if (const bool is_ok = consume(line, "ok"); is_ok || consume(line, "not ok")) {
      if (line.empty() || consume(line, " "))
        read_result(line.substr(0, kKeptBytesMax), indent, is_ok, results);
    } else if (consume(line, "#")) {
      if (line.starts_with(" Subtest") || line.starts_with(" Looks like ")) test_.clear();
      read_diagnostic(trimmed(line), results.fail(test_));
    } else {
      read_prove(line, results);
    }
  }

  // Perl says "at t/a.t line 3.", and Bats "(in test file a.bats, line 3)".
  void read_diagnostic(std::string_view line, FailedTest& test) const {
    extend(test.reason, line);
    // Diagnostics bypass prove on stderr, so they may come before or after their result.
    if (is_in_prove_ || !test.place.empty() || !has(line, " line ")) return;
    if (line.starts_with("at ") || line.starts_with("Failed test at ") ||
        has(line, "in test file ")) {
      const std::string_view file = after_last(line.substr(0, line.rfind(" line ")), " ");
      test.place = place_of(before(file, ","), after_last(line, " line "));
    }
  }

  // Otherwise, a check that always fails would hide another with the same description.
  std::string numbered_if_repeated(const std::string& name) {
    if (name_counts_.size() >= kTestCountMax) return name;
    const uint64_t count = ++name_counts_[name];
    return count == 1 ? name : name + " (" + std::to_string(count) + ")";
  }

  // Reads a list such as "1-2, 5".
  void fail_by_numbers(std::string_view list, Results& results) const {
    while (const std::optional<uint32_t> first = consume_number(list)) {
      const uint64_t last = consume(list, "-") ? consume_number(list).value_or(0) : *first;
      for (uint64_t one = *first;
           one <= last && results.failed.size() < kFailedCountMax && one - *first < kFailedCountMax;
           ++one)
        results.fail(file_ + ", test " + std::to_string(one));
      consume(list, ", ");
    }
  }

  void read_result(std::string_view rest, size_t indent, bool is_ok, Results& results) {
    const auto number = consume_number(rest);
    if (number && !rest.empty() && !consume(rest, " ")) return;
    const bool has_dash = consume(rest, "- ");
    const bool is_announced = has_version_ || planned_count_;
    // TAP requires neither the number nor the dash, but a log line may begin with "ok", too.
    if (number) {
      if (!has_dash && indent == 0 && *number != 1 && *number != last_number_ + 1) return;
      if (indent == 0 && last_number_ == 0) {  // Any earlier "ok" was a log line.
        results.passed_count = remainder_of(results.passed_count, run_count_);
        run_count_ = 0;
      }
      if (indent == 0) last_number_ = *number;
    } else if (last_number_ > 0 || (!has_dash && !is_announced && !(is_ok && rest.empty()))) {
      return;
    }
    if (indent == 0) ++run_count_;

    std::string name;
    for (; !rest.empty(); rest.remove_prefix(1)) {
      if (rest[0] == '#' && (!directive(rest.substr(1)).empty() || rest.starts_with("# time=")))
        break;
      if (rest.starts_with("\\#") || rest.starts_with("\\\\")) rest.remove_prefix(1);
      name += rest[0];
    }
    const std::string excuse = directive(after(rest, "#"));
    const bool has_failed = !is_ok && excuse.empty();
    // A loop that logs "ok 1", "ok 2" is no TAP unless a plan follows.
    has_sure_result_ |= indent == 0 && number &&
                        (has_failed || (run_count_ == *number && (has_dash || !excuse.empty())));
    // Subtests precede their parent, and count in its place.
    const bool is_parent = indent < result_indent_;
    result_indent_ = indent;
    is_counted_as_passed_ = !is_parent && !has_failed && excuse != "SKIP";
    if (is_counted_as_passed_) ++results.passed_count;
    if (!is_parent && excuse == "SKIP") ++results.skipped_count;
    name = trimmed(name).empty() ? "test " + std::to_string(number ? *number : run_count_)
                                 : std::string(trimmed(name));
    name = indent > 0 ? "/" + name : numbered_if_repeated(name);
    record(name, indent, has_failed, results);
  }

  void record(const std::string& name, size_t indent, bool has_failed, Results& results) {
    // Subtests name the failure of their parent, unless the parent excuses them.
    bool has_failed_subtest = false;
    for (auto it = subtests_.rbegin(); it != subtests_.rend() && it->indent > indent; ++it) {
      has_failed_subtest = true;
      it->indent = indent;
      if (!has_failed) results.failed.take(std::exchange(it->name, ""));
      if (results.failed.find(it->name) == nullptr) continue;
      const std::string whole = (name + it->name).substr(0, kKeptBytesMax);
      results.failed.rename(std::exchange(it->name, whole), whole);
    }
    if (has_failed_subtest) {
      std::erase_if(subtests_,
                    [](const Subtest& test) { return test.indent == 0 || test.name.empty(); });
    }
    test_.clear();
    if (!has_failed || has_failed_subtest) return;
    test_ = name;
    results.fail(test_);
    if (indent > 0 && subtests_.size() < kFailedCountMax) subtests_.push_back({test_, indent});
  }

  // The keys are those of `node --test`.
  void read_yaml(std::string_view line, size_t indent, Results& results) {
    FailedTest& test = results.fail(test_);
    if (indent == yaml_indent_) {
      if (line == "...") yaml_indent_ = 0;
      if (line == "type: 'suite'" && std::exchange(is_counted_as_passed_, false))
        --results.passed_count;
      if (line == "failureType: 'testTimeoutFailure'") test.how = kDoesNotEnd;
      if (line.starts_with("signal: 'SIG") && test.how.empty()) test.how = kCrashes;
      if (line.starts_with("location: '")) test.place = place_of_javascript_frame(after(line, "'"));
      awaits_frame_ = line.starts_with("stack: ");
      is_in_reason_ =
          consume(line, "error: ") || consume(line, "message: ") || consume(line, "location: ");
      if (line.starts_with('|') || line.starts_with('>')) return;
      if (line.size() > 1 && line.ends_with('\'') && consume(line, "'")) line.remove_suffix(1);
    } else if (awaits_frame_ && !place_of_javascript_frame(line).empty()) {
      test.place = place_of_javascript_frame(line);
      awaits_frame_ = false;
    }
    if (is_in_reason_) extend(test.reason, line);
  }

  void read_prove(std::string_view line, Results& results) {
    if (stage_ == Stage::kOpen && !is_in_prove_) return;  // A test runs prove.
    if (!is_in_prove_ && is_file_of_prove(line)) run_count_before_prove_ = run_count_;
    const bool has_totals = line.starts_with("Files=") && has(line, " wallclock secs ");
    if (has_totals || is_file_of_prove(line) || (names_files_ && has(line, " (Wstat: "))) {
      is_in_prove_ = true;
      results.runner = "prove";
    }
    if (has_totals) {
      // Without -v, prove does not tell which tests of a file are skipped.
      if (run_count_ == run_count_before_prove_)
        results.passed_count +=
            remainder_of(number_at(after(line, "Tests=")), results.failed.size());
    } else if (is_in_prove_ && has(line, ".. skipped: ")) {
      ++results.skipped_count;
    } else if (is_in_prove_ &&
               (line == "Result: PASS" || line == "Result: FAIL" || line == "Result: NOTESTS")) {
      results.note_run(line == "Result: NOTESTS");
      stage_ = Stage::kDone;
    } else if (line == "Test Summary Report") {
      names_files_ = results.failed.empty();  // With -v, the tests have named themselves.
    } else if (names_files_ && has(line, " (Wstat: ")) {
      // This is no verdict yet: prove also lists a file in which an expected failure has passed.
      file_ = trimmed(before(line, " (Wstat: "));
      has_numbers_ = false;
    } else if (!file_.empty() && line.starts_with("Failed test")) {
      has_numbers_ = true;
      fail_by_numbers(trimmed(after(line, ":")), results);
    } else if (has_numbers_ && line.find_first_not_of("0123456789-, ") == line.npos) {
      fail_by_numbers(line, results);
    } else if ((!has_numbers_ && line.starts_with("Non-zero ")) ||
               line.starts_with("Parse errors: ")) {
      FailedTest& test = results.fail(file_);
      extend(test.reason, line);
      if (line.starts_with("Non-zero wait status")) test.how = kCrashes;
    }
  }

  bool has_version_ = false;
  bool awaits_plan_ = false;      // since the last version line
  bool has_sure_result_ = false;  // A result cannot have been a log line.
  std::map<std::string, uint64_t> name_counts_;
  // Both counts are sums over all plans, because a script may run several TAP programs.
  std::optional<uint64_t> planned_count_;
  uint64_t run_count_ = 0;
  uint32_t last_number_ = 0;
  size_t result_indent_ = 0;           // of the last result
  bool is_counted_as_passed_ = false;  // the last result
  std::string test_;                   // the failed test that owns the next diagnostics, or ""
  std::vector<Subtest> subtests_;      // have failed, and await the result of a parent
  size_t yaml_indent_ = 0;             // 0 outside a YAML block
  bool is_in_reason_ = false;
  bool awaits_frame_ = false;  // The stack trace has not reached the user's code.
  bool is_in_prove_ = false;
  uint64_t run_count_before_prove_ = 0;
  bool names_files_ = false;
  std::string file_;
  bool has_numbers_ = false;  // of failed tests in that file
};

}  // namespace

std::unique_ptr<RunnerReader> tap_reader() { return std::make_unique<TapReader>(); }

}  // namespace tally::sim::runners
