// Reads Maven's plugins Surefire and Failsafe, which open and end once for each module. With -q,
// Maven prints only the lines of the level ERROR.
#include "sim/programs/runners/places.h"
#include "sim/programs/runners/runner_reader.h"

namespace tally::sim::runners {
namespace {

class MavenReader : public RunnerReader {
 public:
  void read(std::string_view line, size_t /*indent*/, Results& results) override {
    const bool has_level = consume_level(line);
    const bool follows_rule = follows_rule_;
    follows_rule_ = consists_of(line, "-");
    if (has_level || (line.empty() && trace_.has_frames())) test_.clear();
    if (follows_rule && line == "T E S T S") {
      stage_ = Stage::kOpen;
      has_opening_ = true;
    } else if (line.starts_with("Tests run: ") && has(line, ", Errors: ")) {
      if (has(line, "Time elapsed: ")) return read_class(line, results);
      if (has_results_ || (has_level && !has_opening_)) read_totals(line, results);
    } else if (has(line, " Time elapsed: ") && has(line, " <<< ") && !class_.empty()) {
      test_ = name_of(trimmed(before(before(line, " Time elapsed: "), " --")));
      if (results.failed.find(test_) != nullptr) test_.clear();  // a rerun
      results.fail(test_);
      trace_ = {};
    } else if (!test_.empty()) {
      trace_.read(line, results.fail(test_));
    } else if (has_level && (line == "BUILD SUCCESS" || line == "BUILD FAILURE")) {
      if (stage_ != Stage::kUnseen) stage_ = Stage::kDone;
    } else if (has_level && has_opening_ && !has(after(line, " "), " ") &&
               consume(line, "Running ")) {
      results.running.add(line);
    } else {
      read_results(line, has_level, results);
    }
  }

  void conclude(Results& results) const override {
    if (has_totals_) return;
    results.may_hide_passes = true;
    // With -q, Maven prints no totals if each test has passed in the end.
    if (has_reruns_ && !has_opening_) excuse_failures(results);
  }

 private:
  enum class List { kNone, kFlakes, kCrashes };

  static bool consume_level(std::string_view& line) {
    if (!consume(line, "[INFO]") && !consume(line, "[WARNING]") && !consume(line, "[ERROR]"))
      return false;
    line = trimmed(line);
    return true;
  }

  static void excuse_failures(Results& results) {
    for (const FailedTest& test : results.failed.all()) results.retried.insert(test);
    results.failed = TestList();
  }

  // Returns "a.B#c". Versions and providers print "c(a.B)", "a.B.c", "a.B.c(a.B)" or "c".
  std::string name_of(std::string_view text) const {
    if (text == class_) return class_;
    const std::string_view head = text.substr(0, text.find_first_of("([{"));
    const size_t dot = head.rfind('.');
    const std::string owner(dot == head.npos ? class_ : head.substr(0, dot));
    if (dot != head.npos) text.remove_prefix(dot + 1);
    if (text.ends_with("(" + owner + ")") || (dot == head.npos && has(after_last(text, "("), ".")))
      return name_of_junit_test(text);
    return owner + "#" + std::string(text);
  }

  // Reads "Tests run: 3, ..., Time elapsed: 0.1 s <<< FAILURE! - in a.B".
  void read_class(std::string_view line, Results& results) {
    test_.clear();
    if (!has(line, "- in ")) return;
    class_ = after(line, "- in ");
    results.running.take(class_);
    if (has(line, " <<< ")) appear(Stage::kReporting);
  }

  void read_totals(std::string_view line, Results& results) {
    const uint64_t run_count = number_at(after(line, "Tests run: "));
    const uint64_t failed_count =
        number_at(after(line, "Failures: ")) + number_at(after(line, "Errors: "));
    results.skipped_count = number_at(after(line, "Skipped: "));
    results.passed_count = remainder_of(run_count, failed_count + results.skipped_count);
    results.failure_total = failed_count;
    results.note_run(run_count == 0);
    results.running = TestList();
    if (number_at(after(line, "Flakes: ")) > 0 && results.retried.empty()) {
      if (failed_count == 0) excuse_failures(results);
      if (results.retried.empty()) results.retried.add(kUnnamedTest, results.now);
    }
    if (failed_count == 0) results.failed = TestList();  // A test has printed them.
    has_totals_ = true;
    stage_ = Stage::kDone;
  }

  void read_results(std::string_view line, bool has_level, Results& results) {
    if (line == "Results:" || line == "Results :") {
      has_results_ = true;
    } else if (has_results_ && (line == "Flakes:" || line == "Flaked tests:")) {
      list_ = List::kFlakes;
    } else if (has_level && line == "Crashed tests:") {
      list_ = List::kCrashes;
    } else if (line.starts_with("Run ") && number_at(after(line, " ")) > 0) {
      has_reruns_ = true;
      if (list_ != List::kFlakes || flake_.empty()) return;
      results.retried.insert(results.failed.take(flake_));
      Reason& reason = results.retried.add(flake_, results.now).reason;
      if (reason.empty()) extend(reason, after(line, ": "));
      flake_.clear();
    } else if (list_ == List::kFlakes) {
      // The line before "Run 1:" is the name. Other lines continue the messages of runs.
      flake_ = follows_blank_ && !line.empty() ? name_of(line) : "";
    } else if (list_ == List::kCrashes && has_level && !line.empty() && !has(line, " ")) {
      results.fail(line).how = kCrashes;
      results.is_cut_short = true;
      appear(Stage::kResting);
    } else {
      list_ = List::kNone;
    }
    follows_blank_ = line.empty() || line.starts_with("Flake");
  }

  bool follows_rule_ = false;
  bool follows_blank_ = false;
  bool has_opening_ = false;
  bool has_results_ = false;
  bool has_reruns_ = false;
  bool has_totals_ = false;
  std::string class_;  // the last class that has ended
  std::string test_;   // whose stack trace is being printed, or ""
  JavaTrace trace_;
  List list_ = List::kNone;
  std::string flake_;  // named by the previous line, or ""
};

}  // namespace

std::unique_ptr<RunnerReader> maven_reader() { return std::make_unique<MavenReader>(); }

}  // namespace tally::sim::runners
