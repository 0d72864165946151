// Chooses the reader. Until a runner opens, the readers of all runners see each line. From then on
// only that runner's reader does, until the runner's last line. The results of runners that follow
// each other are added up.
#include "sim/programs/runners/test_output.h"

#include <algorithm>
#include <array>

#include "core/text.h"
#include "sim/programs/runners/runner_reader.h"

namespace tally::sim {
namespace runners {
namespace {

struct Runner {
  std::string_view name;
  std::unique_ptr<RunnerReader> (*make_reader)();
  bool opens_late;  // Its tests may print before it has shown itself.
};

constexpr std::array<Runner, 13> kRunners = {{
    {"ctest", ctest_reader, false},
    {"Go", go_reader, false},
    {"googletest", googletest_reader, true},
    {"jest", jest_reader, true},
    {"JUnit", junit4_reader, false},
    {"JUnit", junit5_reader, true},
    {"Maven", maven_reader, true},
    {"mocha", mocha_reader, true},
    {"pytest", pytest_reader, true},
    {"Redis", redis_reader, false},
    {"Rust", rust_reader, false},
    {"TAP", tap_reader, false},
    {"unittest", unittest_reader, true},
}};

struct Line {
  VirtualTime at;
  std::string_view text;
  size_t indent;
};

// One start of a runner, or the wait for it.
struct Reading {
  explicit Reading(const Runner& its_runner) : runner(&its_runner), reader(runner->make_reader()) {}

  void read(const Line& line) {
    results.now = line.at;
    reader->read(line.text, line.indent, results);
    has_opened |= reader->stage() == Stage::kOpen || reader->stage() == Stage::kReporting ||
                  reader->stage() == Stage::kDone;
  }

  Results concluded() const {
    Results copy = results;
    reader->conclude(copy);
    copy.lacks_last_line |= reader->stage() == Stage::kGuessed || reader->stage() == Stage::kOpen;
    copy.has_sure_failure = has_opened && !copy.is_in_doubt && !copy.failed.empty();
    copy.failure_total = remainder_of(
        copy.failure_total, std::max<uint64_t>(copy.failed.size(), copy.read_failure_count));
    if (copy.runner.empty()) copy.runner = runner->name;
    return copy;
  }

  const Runner* runner;
  std::unique_ptr<RunnerReader> reader;
  Results results;
  bool has_opened = false;
};

// Such results leave the verdict to the exit code.
bool says_nothing(const Results& results) {
  return results.may_hide_passes && results.passed_count == 0 && results.failed.empty() &&
         results.retried.empty() && !results.lacks_last_line;
}

void add_up(const Results& part, Results& sum) {
  if (sum.runner.empty() && !says_nothing(part)) sum.runner = part.runner;
  for (const FailedTest& test : part.failed.all()) sum.failed.insert(test);
  for (const FailedTest& test : part.retried.all()) sum.retried.insert(test);
  for (const FailedTest& test : part.overshadowed.all()) sum.overshadowed.insert(test);
  sum.logged.insert(part.logged.begin(), part.logged.end());
  for (const FailedTest& test : part.running.all()) sum.running.insert(test);
  sum.passed_count += part.passed_count;
  sum.skipped_count += part.skipped_count;
  sum.cached_count += part.cached_count;
  sum.failure_total += part.failure_total;
  sum.may_hide_passes |= part.may_hide_passes;
  sum.has_empty_run |= part.has_empty_run;
  sum.has_tests |= part.has_tests;
  sum.is_cut_short |= part.is_cut_short;
  sum.lacks_last_line |= part.lacks_last_line;
  sum.has_sure_failure |= part.has_sure_failure;
  sum.is_tap |= part.is_tap;
  if (sum.broken_plan.empty()) sum.broken_plan = part.broken_plan;
}

// Runners that follow each other.
class Sequence {
 public:
  explicit Sequence(bool has_only_late_runners) : has_only_late_runners_(has_only_late_runners) {
    wait_for_openings();
  }

  void read(const Line& line) {
    // That is all which Go's tests print without -v.
    ended_.may_hide_passes |= line.text == "PASS" && (!current_ || stage() == Stage::kResting);
    if (current_) current_->read(line);
    if (!current_ || stage() == Stage::kResting) look_for_opening(line);
    if (stage() == Stage::kDone) {
      add_up(current_->concluded(), ended_);
      current_.reset();
      wait_for_openings();
    }
  }

  Stage stage() const { return current_ ? current_->reader->stage() : Stage::kUnseen; }
  const Results& ended() const { return ended_; }
  Results current() const { return current_ ? current_->concluded() : Results{}; }

 private:
  void wait_for_openings() {
    waiting_.clear();
    for (const Runner& runner : kRunners) {
      const bool is_current = current_ && current_->runner == &runner;
      if (!is_current && (runner.opens_late || !has_only_late_runners_))
        waiting_.emplace_back(runner);
    }
  }

  void look_for_opening(const Line& line) {
    for (Reading& reading : waiting_) {
      reading.read(line);
      if (reading.reader->stage() == Stage::kUnseen) continue;
      if (current_) add_up(current_->concluded(), ended_);
      current_ = std::move(reading);
      wait_for_openings();
      return;
    }
  }

  bool has_only_late_runners_;
  Results ended_;
  std::optional<Reading> current_;
  std::vector<Reading> waiting_;
};

FailedTest presentable(FailedTest test) {
  test.name = printable(test.name);
  // Where a timeout interrupts a test differs from run to run.
  test.place = test.how == kDoesNotEnd ? "" : printable(test.place);
  for (std::string& line : test.reason) {
    std::ranges::replace(line, '\t', ' ');
    line = printable(line);
  }
  return test;
}

TestReport report_of(const Results& results) {
  TestReport report = {
      .running = results.running.empty() ? "" : printable(results.running.all().back().name),
      .is_cut_short = results.is_cut_short,
      .is_empty = results.has_empty_run && !results.has_tests && results.failed.empty() &&
                  results.passed_count == 0 && results.skipped_count == 0,
      .is_tap = results.is_tap,
      .broken_plan = printable(results.broken_plan),
      .runner = says_nothing(results) ? "" : results.runner,
      .passed_count = results.passed_count,
      .skipped_count = results.skipped_count,
      .cached_count = results.cached_count,
      .unread_failure_count = results.failure_total,
      .lacks_last_line = results.lacks_last_line,
      .has_sure_failure = results.has_sure_failure,
      .overshadowed = results.overshadowed.all(),
      .logged = results.logged};
  for (const FailedTest& test : results.failed.all()) report.failed.push_back(presentable(test));
  for (const FailedTest& test : results.retried.all()) {
    if (results.failed.find(test.name) == nullptr && results.running.find(test.name) == nullptr)
      report.retried.push_back(presentable(test));
  }
  return report;
}

}  // namespace
}  // namespace runners

struct TestOutput::Readers {
  runners::Sequence main{/*has_only_late_runners=*/false};
  // Exists while `main` only guesses its runner, and looks for the runner whose test has misled it.
  std::optional<runners::Sequence> rival;
};

TestOutput::TestOutput() : readers_(std::make_unique<Readers>()) {}
TestOutput::~TestOutput() = default;

void TestOutput::add(VirtualTime at, std::string_view line) {
  const runners::Line parts = {at, trimmed(line),
                               std::min(line.find_first_not_of(" \t"), line.size())};
  auto& [main, rival] = *readers_;
  main.read(parts);
  if (main.stage() != runners::Stage::kGuessed) {
    rival.reset();
  } else if (rival) {
    rival->read(parts);
  } else {
    rival.emplace(/*has_only_late_runners=*/true);
  }
}

TestReport TestOutput::report() const {
  const auto& [main, rival] = *readers_;
  runners::Results last = main.current();
  if (rival && last.passed_count == 0) {
    runners::Results other = rival->ended();
    runners::add_up(rival->current(), other);
    if (!other.runner.empty() && !other.lacks_last_line) last = std::move(other);
  }
  runners::Results sum = main.ended();
  runners::add_up(last, sum);
  return runners::report_of(sum);
}

}  // namespace tally::sim
