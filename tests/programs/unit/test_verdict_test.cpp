// Tables of what a test's output and end mean, and of which `known` lines match a failure.
#include "sim/programs/nodes/test_verdict.h"

#include <gtest/gtest.h>

#include "sim/programs/config/command_text.h"
#include "sim/programs/findings/names.h"
#include "sim/programs/nodes/endless_output.h"
#include "sim/world/narrator.h"

namespace tally::sim {
namespace {

void print(std::string_view text, TestOutput& output) {
  for (size_t end = 0; !text.empty(); text.remove_prefix(std::min(end + 1, text.size()))) {
    end = std::min(text.find('\n'), text.size());
    output.add({}, text.substr(0, end));
  }
}

TestVerdict verdict_on(std::string_view text, std::optional<ProgramExit> exit) {
  TestOutput output;
  print(text, output);
  TestEnd end{.exit = exit};
  if (exit && exit->signal != 0)
    end.cause = {.kind = Ending::Kind::kDefect, .symptom = "a dies of the signal 11: in save"};
  return judge_test(output.report(), end);
}

const std::string kRun = "=== RUN   TestA\n";
const std::string kPass = kRun + "--- PASS: TestA (0.00s)\n";
const std::string kSkip = "=== RUN   TestB\n--- SKIP: TestB (0.00s)\n";
const std::string kFail = kRun + "    a_test.go:9: late\n--- FAIL: TestA (0.00s)\nFAIL\n";
const std::string kRetry =
    "=== test session starts ===\na.py::test_a RERUN [100%]\na.py::test_a PASSED [100%]\n"
    "=== 1 passed, 1 rerun in 0.10s ===\n";
constexpr ProgramExit kSegfault{.signal = 11};

TEST(TestVerdict, APassNeedsAReceipt) {
  const struct {
    std::string output;
    std::optional<ProgramExit> exit;
    std::string said;  // the failures, or else why it is vacuous, or else the remarks
  } cases[] = {
      {kPass + "PASS\n", ProgramExit{}, ""},
      {kPass + kSkip + "PASS\n", ProgramExit{}, "Go skips 1 test"},
      {"hello\n", ProgramExit{},
       "no known test runner reports its tests, so only the exit code is judged"},
      {kSkip + "PASS\n", ProgramExit{}, "no test has run, because Go has skipped 1 test"},
      {"1..0\n", ProgramExit{}, "the command runs no test"},
      {kPass, ProgramExit{}, "Go breaks off"},
      {kRun, ProgramExit{}, "TestA exits with the code 0"},
      {"1..2\nok 1\n", ProgramExit{}, "the test breaks its TAP plan"},
      {kRetry, ProgramExit{}, "a.py::test_a passes only on a retry"},
      {kFail, ProgramExit{1}, "TestA fails at a_test.go:9"},
      {kFail, ProgramExit{}, "TestA fails at a_test.go:9"},
      {"test primary ... FAILED\n", ProgramExit{}, "primary seems to fail, but the exit code is 0"},
      {"PASS\n1..1\nok 1 # SKIP\n", ProgramExit{},
       "no known test runner reports its tests, so only the exit code is judged"},
      {kPass + "PASS\n", ProgramExit{3}, "exits with the code 3"},
      {kRun, kSegfault, "TestA crashes: a dies of the signal 11: in save"},
      {kRun, std::nullopt, "TestA does not end"},
      {kFail, std::nullopt, "TestA fails at a_test.go:9; the test does not end"}};
  for (const auto& one : cases) {
    const TestVerdict verdict = verdict_on(one.output, one.exit);
    std::string said;
    for (const Finding& finding : verdict.findings) add_to_list(said, "; ", clause_of(finding));
    if (said.empty()) said = verdict.vacuity;
    if (said.empty() && !verdict.remarks.empty()) said = verdict.remarks.front();
    EXPECT_EQ(said, one.said) << one.output;
  }
}

Finding failure_of(std::string_view output, std::optional<ProgramExit> exit) {
  return verdict_on(output, exit).findings.at(0);
}

Finding exit_of(const char* who, const char* symptom, const char* where = "") {
  return {.oracle = Oracle::kProcess,
          .rule = "a process ends without a cause",
          .symptom = symptom,
          .where = where,
          .who = who};
}

TEST(KnownLines, ThatAreOfferedMatchOnlyTheirOwnFailure) {
  const std::vector<Finding> all = {
      failure_of(kFail, ProgramExit{1}),
      failure_of(kRun + "    a_test.go:90: late\n--- FAIL: TestA (0.00s)\nFAIL\n", ProgramExit{1}),
      failure_of(kRun, kSegfault),
      failure_of(kRun, std::nullopt),
      failure_of(kRun, ProgramExit{}),
      failure_of("1..1\nnot ok 1 - connects\n", ProgramExit{1}),
      failure_of("1..1\nnot ok 1 - connects twice\n", ProgramExit{1}),
      failure_of("1..1\nnot ok 1 - connects fails twice\n", ProgramExit{1}),
      exit_of("db", "cannot open"),
      exit_of("db", "cannot open the log"),
      exit_of("db", "cannot open", "EOFException: in Log.read"),
      exit_of("db-proxy", "cannot open"),
      exit_of("web", "cannot open")};
  for (const Finding& first : all) {
    const std::string line = text_to_offer(first);
    ASSERT_NE(line, "") << clause_of(first);
    for (const Finding& second : all)
      EXPECT_EQ(is_known_as(second, line), &first == &second) << line << ", " << clause_of(second);
  }
}

TEST(KnownLines, MayNameAPartOfAFailure) {
  const struct {
    Finding finding;
    const char* line;
    bool matches;
  } cases[] = {
      {failure_of(kFail, ProgramExit{1}), "test: TestA", true},
      {failure_of(kFail, ProgramExit{1}), "TestA", true},
      {failure_of(kFail, ProgramExit{1}), "test: TestA fails", true},
      {failure_of(kFail, ProgramExit{1}), "fails", false},
      {failure_of(kRun, kSegfault), "test: TestA", true},
      {failure_of(kRun, kSegfault), "test: TestA fails", false},
      {failure_of(kRun, std::nullopt), "test: TestA", false},
      {failure_of(kRun, std::nullopt), "does not end", true},
      {failure_of("1..1\nnot ok 1 - connects twice\n", ProgramExit{1}), "test: connects", false},
      {failure_of("1..1\nnot ok 1 - connects twice\n", ProgramExit{1}), "connects", true},
      {failure_of(kFail, ProgramExit{1}), "test: exits with the code 1", false},
      {exit_of("db", "cannot open", "in read"), "ends without a cause: cannot open", true},
      {exit_of("db", "cannot open"), "db", false}};
  for (const auto& one : cases)
    EXPECT_EQ(is_known_as(one.finding, one.line), one.matches)
        << one.line << ", " << clause_of(one.finding);
}

TEST(TestVerdict, GuessesNoCrashAndDropsNoRetry) {
  const TestReport report{.failed = {{.name = "a", .how = "crashes"}}};
  TestEnd end{.exit = ProgramExit{8}, .crashes = {{.symptom = "in f"}}};
  EXPECT_EQ(clause_of(judge_test(report, end).findings.at(0)), "a crashes: in f");
  end.crashes.push_back({.symptom = "in g"});
  EXPECT_EQ(clause_of(judge_test(report, end).findings.at(0)), "a crashes");
  EXPECT_EQ(clause_of(failure_of(kRetry + "test log ... FAILED\n", ProgramExit{})),
            "a.py::test_a passes only on a retry");
}

TEST(KnownLines, AreNotOfferedForFailuresThatSayNothing) {
  EXPECT_EQ(text_to_offer(failure_of("errors while running\n", ProgramExit{8})), "");
  EXPECT_EQ(text_to_offer(failure_of("", std::nullopt)), "");
  EXPECT_EQ(text_to_offer(exit_of("db", "exits with the code 1")), "");
}

TEST(FailureNames, HaveTheScriptInPlaceOfItsInterpreter) {
  EXPECT_EQ(program_name_in({"/usr/bin/redis-server", "a.conf"}), "redis-server");
  EXPECT_EQ(program_name_in({"env", "A=b", "python3.11", "-S", "/here/db.py", "1"}), "db.py");
  EXPECT_EQ(program_name_in({"java", "-cp", "/a.jar:/b.jar", "-Xmx1g", "db.Main", "a"}), "db.Main");
  EXPECT_EQ(program_name_in({"java", "-jar", "/db.jar"}), "db.jar");
  EXPECT_EQ(program_name_in({"python3", "-u", "-W", "error", "db.py"}), "db.py");
  EXPECT_EQ(program_name_in({"node", "-r", "./hook.js", "db.js"}), "db.js");
  EXPECT_EQ(program_name_in({"sh", "-c", "exec db"}), "sh");
}

TEST(EndlessOutput, IsRepetitionWithoutProgress) {
  const auto endless_after = [](const auto& line_of, Duration pause) {
    EndlessOutput repeats(0);
    TestOutput output;
    for (uint64_t count = 1; count <= 1'010'000; ++count) {
      const VirtualTime at(pause * static_cast<int64_t>(count));
      const std::string line = line_of(count);
      output.add(at, line);
      repeats.on_line(at, count, line);
      if (repeats.is_endless(at, count, output)) return count;
    }
    return uint64_t{0};
  };
  const auto waits = [](uint64_t) { return std::string("waiting"); };
  EXPECT_EQ(endless_after(waits, us(1)), 500'001U);
  EXPECT_EQ(endless_after(waits, ms(100)), 10'001U);
  const auto counts = [](uint64_t count) { return "row " + std::to_string(count); };
  EXPECT_EQ(endless_after(counts, ms(100)), 1'000'001U);
  const auto tests = [](uint64_t count) {
    return count == 1 ? std::string("TAP version 13") : "ok " + std::to_string(count - 1);
  };
  EXPECT_EQ(endless_after(tests, ms(100)), 0U);
}

}  // namespace
}  // namespace tally::sim
