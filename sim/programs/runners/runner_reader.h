// What the readers behind TestOutput share. A reader follows one runner. It also sees the logs of
// the code under test, so it accepts only the exact forms of its runner.
#pragma once

#include <map>
#include <optional>

#include "core/user_text.h"
#include "sim/programs/runners/test_output.h"

namespace tally::sim::runners {

// These bound the memory, however long the output is.
constexpr size_t kFailedCountMax = 1000;
constexpr size_t kTestCountMax = 100'000;
constexpr size_t kKeptBytesMax = 1000;  // of a name, or of a line of a reason

// The values of FailedTest::how.
constexpr std::string_view kDoesNotEnd = "does not end";
constexpr std::string_view kCrashes = "crashes";
// The name of a retried test that the runner only counts.
constexpr std::string_view kUnnamedTest = "a test";

using Reason = std::vector<std::string>;

// Tests by name, in the order of their first mention.
class TestList {
 public:
  TestList() = default;
  explicit TestList(size_t count_max) : count_max_(count_max) {}

  // Adds the test if it is new. Returns a dummy if `name` is empty, or if the list is full.
  FailedTest& add(std::string_view name, VirtualTime at = {});
  // Adds a copy, unless the list has a test of that name.
  void insert(const FailedTest& test);
  // Returns nullptr if the test is not there.
  const FailedTest* find(std::string_view name) const;
  // Removes the test. Returns a test without a name if it is not there.
  FailedTest take(std::string_view name);
  // Keeps the test's position. If the list has `target` already, only removes `source`.
  void rename(std::string_view source, std::string_view target);

  bool empty() const { return tests_.empty(); }
  size_t size() const { return tests_.size(); }
  std::vector<FailedTest> all() const;

 private:
  size_t count_max_ = kFailedCountMax;
  uint64_t next_position_ = 0;
  std::map<uint64_t, FailedTest> tests_;  // by position
  std::map<std::string, uint64_t, std::less<>> positions_;
  FailedTest dummy_;
};

struct Results {
  FailedTest& fail(std::string_view name) { return failed.add(name, now); }
  void note_log(const FailedTest& test) {
    if (!test.place.empty() && logged.size() < kTestCountMax) logged.insert(test.log_name());
  }
  // A script may start several runners. It is empty only if all of them are.
  void note_run(bool is_empty) { (is_empty ? has_empty_run : has_tests) = true; }

  VirtualTime now{};        // of the current line
  std::string runner = {};  // "" stands for the name in the table of runners
  TestList failed = {};
  TestList retried = {};  // may include tests that have failed in the end
  TestList overshadowed = {};
  std::set<std::string> logged = {};
  TestList running{kTestCountMax};
  uint64_t passed_count = 0;
  uint64_t skipped_count = 0;
  uint64_t cached_count = 0;
  uint64_t failure_total = 0;  // as the runner reports it; in a sum, only those that were not read
  uint64_t read_failure_count = 0;  // if the runner can count one test several times
  bool may_hide_passes = false;     // Tests may have passed that `passed_count` lacks.
  bool has_empty_run = false;
  bool has_tests = false;
  bool is_cut_short = false;
  bool lacks_last_line = false;
  bool is_in_doubt = false;  // The runner seems to have run within a test.
  bool has_sure_failure = false;
  bool is_tap = false;
  std::string broken_plan = {};
};

// How far a runner has come. This decides which readers see the next line.
enum class Stage {
  // Nothing proves that the runner runs. Its reader may take notes, but its results do not count.
  kUnseen,
  // Like kOpen, but the proof is a line that a test of a still unseen runner may have printed.
  kGuessed,
  // No other runner can open, and the last line is due.
  kOpen,
  // No other runner can open, but the output may end here.
  kReporting,
  // The runner may print more, but the output may end here, and another runner may open.
  kResting,
  // The runner has ended. A new reader waits for its next opening.
  kDone,
};

class RunnerReader {
 public:
  virtual ~RunnerReader() = default;
  // `line` has no white space at its ends. `indent` is the number of bytes removed in front.
  virtual void read(std::string_view line, size_t indent, Results& results) = 0;
  // Adds what holds if the output ends here. `results` is a copy, because more lines may come.
  virtual void conclude(Results& /*results*/) const {}
  Stage stage() const { return stage_; }

 protected:
  // Leaves kUnseen for `stage`, and any other stage as it is.
  void appear(Stage stage) {
    if (stage_ == Stage::kUnseen) stage_ = stage;
  }

  Stage stage_ = Stage::kUnseen;  // never returns to kUnseen
};

std::unique_ptr<RunnerReader> ctest_reader();
std::unique_ptr<RunnerReader> go_reader();
std::unique_ptr<RunnerReader> googletest_reader();
std::unique_ptr<RunnerReader> jest_reader();
std::unique_ptr<RunnerReader> junit4_reader();
std::unique_ptr<RunnerReader> junit5_reader();
std::unique_ptr<RunnerReader> maven_reader();
std::unique_ptr<RunnerReader> mocha_reader();
std::unique_ptr<RunnerReader> pytest_reader();
std::unique_ptr<RunnerReader> redis_reader();
std::unique_ptr<RunnerReader> rust_reader();
std::unique_ptr<RunnerReader> tap_reader();
std::unique_ptr<RunnerReader> unittest_reader();

// Appends `line`, unless it is blank or the reason is long enough.
void extend(Reason& reason, std::string_view line);

// These remove what they find at the start of `text`, and otherwise leave `text` as it is.
bool consume(std::string_view& text, std::string_view prefix);
std::optional<uint32_t> consume_number(std::string_view& text);

// Returns the number with which `text` begins, or 0.
inline uint64_t number_at(std::string_view text) { return consume_number(text).value_or(0); }
// Returns 2 for the word "failed" in "1 passed, 2 failed", or 0 if no number precedes the word.
uint64_t count_of(std::string_view text, std::string_view word);
// Returns 0 instead of a negative number, because the counts of a runner need not add up.
inline uint64_t remainder_of(uint64_t total, uint64_t part) {
  return total > part ? total - part : 0;
}

inline bool has(std::string_view text, std::string_view part) {
  return text.find(part) != text.npos;
}
// Returns false for an empty text.
inline bool consists_of(std::string_view text, std::string_view characters) {
  return !text.empty() && text.find_first_not_of(characters) == text.npos;
}
// These return all of `text` if it has no `mark`.
inline std::string_view before(std::string_view text, std::string_view mark) {
  return text.substr(0, text.find(mark));
}
inline std::string_view after_last(std::string_view text, std::string_view mark) {
  return has(text, mark) ? text.substr(text.rfind(mark) + mark.size()) : text;
}
// Returns "" if `text` has no `mark`.
inline std::string_view after(std::string_view text, std::string_view mark) {
  return has(text, mark) ? text.substr(text.find(mark) + mark.size()) : "";
}

}  // namespace tally::sim::runners
