// Tables of what test runners print, and of what TestOutput learns from it.
#include "sim/programs/runners/test_output.h"

#include <gtest/gtest.h>

#include <filesystem>
#include <fstream>
#include <sstream>

#include "tests/support/surroundings.h"

namespace tally::sim {
namespace {

// Line n arrives at second n.
TestReport read_runner_output(const std::string& text) {
  TestOutput output;
  std::istringstream lines(text);
  VirtualTime at{};
  for (std::string line; std::getline(lines, line);)
    output.add(at += std::chrono::seconds(1), line);
  return output.report();
}

// Each row has the output, and the report in the form "<name|reason|reason>[flag]".
void expect_test_reports(const std::vector<std::pair<std::string, std::string>>& rows) {
  for (const auto& [output, expected] : rows) {
    const TestReport report = read_runner_output(output);
    std::string text;
    for (const FailedTest& test : report.failed) {
      text += "<" + test.name;
      for (const std::string& line : test.reason) text += "|" + line;
      text += ">";
    }
    if (!report.running.empty()) text += "[in " + report.running + "]";
    if (report.is_cut_short) text += "[cut]";
    if (report.is_empty) text += "[empty]";
    if (report.is_tap) text += "[tap]";
    EXPECT_EQ(text + report.broken_plan, expected) << output;
  }
}

// Returns a text such as "Go: 1 passed, no last line; failed TestA at a.go:3 (crashes)".
std::string receipt_of(const std::string& output) {
  const TestReport report = read_runner_output(output);
  std::string text = report.runner.empty() ? "no runner" : report.runner;
  text += ": " + std::to_string(report.passed_count) + " passed";
  if (report.skipped_count > 0) text += ", " + std::to_string(report.skipped_count) + " skipped";
  if (report.cached_count > 0) text += ", " + std::to_string(report.cached_count) + " cached";
  if (report.unread_failure_count > 0)
    text += ", " + std::to_string(report.unread_failure_count) + " unread";
  if (report.is_empty) text += ", empty";
  if (report.lacks_last_line) text += ", no last line";
  if (!report.running.empty()) text += ", in " + report.running;
  for (const std::vector<FailedTest>* tests : {&report.failed, &report.retried}) {
    for (const FailedTest& test : *tests) {
      text += (tests == &report.failed ? "; failed " : "; retried ") + test.name;
      if (!test.place.empty()) text += " at " + test.place;
      if (!test.how.empty()) text += " (" + test.how + ")";
    }
  }
  return text;
}

void expect_receipts(const std::vector<std::pair<std::string, std::string>>& rows) {
  for (const auto& [output, expected] : rows) EXPECT_EQ(receipt_of(output), expected) << output;
}

struct Capture {
  std::string title;
  std::string receipt;
  std::string output = {};
};

// The files in runner_outputs/ hold what real runners have printed, without colours, and with short
// stack traces. A case has the line "@@@ SUITE: COMMAND", the line "@@> RECEIPT", and its output.
std::vector<Capture> real_captures() {
  std::vector<Capture> captures;
  for (const auto& entry :
       std::filesystem::directory_iterator(source_path("tests/programs/unit/runner_outputs"))) {
    std::ifstream file(entry.path());
    std::string line;
    std::getline(file, line);  // names the runner's versions
    while (std::getline(file, line)) {
      if (line.starts_with("@@@ ")) {
        captures.push_back({.title = entry.path().stem().string() + line.substr(3), .receipt = ""});
      } else if (line.starts_with("@@> ")) {
        captures.back().receipt = line.substr(4);
      } else {
        captures.back().output += line + "\n";
      }
    }
  }
  return captures;
}

TEST(TestOutput, ReadsRealRunners) {
  const std::vector<Capture> captures = real_captures();
  ASSERT_GT(captures.size(), 80u);
  for (const Capture& one : captures) EXPECT_EQ(receipt_of(one.output), one.receipt) << one.title;
}

TEST(TestOutput, AddsUpAnyTwoRunnersThatPass) {
  std::vector<Capture> passes = real_captures();
  std::erase_if(passes,
                [](const Capture& one) { return one.title.find(" pass:") == one.title.npos; });
  for (const Capture& first : passes) {
    for (const Capture& second : passes) {
      SCOPED_TRACE(first.title + ", then " + second.title);
      const TestReport one = read_runner_output(first.output);
      const TestReport other = read_runner_output(second.output);
      const TestReport both = read_runner_output(first.output + second.output);
      EXPECT_EQ(both.passed_count, one.passed_count + other.passed_count);
      EXPECT_EQ(both.skipped_count, one.skipped_count + other.skipped_count);
      EXPECT_FALSE(both.lacks_last_line);
      EXPECT_EQ(both.broken_plan, "");
    }
  }
}

TEST(TestOutput, IgnoresAnyOtherRunnerInsideATest) {
  struct Outer {
    std::string runner, start, end;
  };
  const std::vector<Outer> outers = {
      {"ctest", "Test project /a\nStart 1: a\n", "100% tests passed out of 1"},
      {"Go", "=== RUN   TestOuter\n", "--- PASS: TestOuter (0.00s)\nPASS"},
      {"googletest", "[==========] Running 1 test\n[ RUN      ] A.B\n",
       "[       OK ] A.B (0 ms)\n[==========] 1 test from 1 test suite ran."},
      {"JUnit", "JUnit version 4.13.2\n.\n", "Time: 0.1\nOK (1 test)"},
      {"Maven", "-----\n T E S T S\n",
       "Results:\nTests run: 1, Failures: 0, Errors: 0, Skipped: 0"},
      {"mocha", "\n\n  a\n    ✔ b\n", "  1 passing (1ms)"},
      {"pytest", "=== test session starts ===\n", "=== 1 passed in 0.01s ==="},
      {"Rust", "\nrunning 1 test\n", "test result: ok. 1 passed; 0 failed; 0 ignored"},
      {"TAP", "TAP version 13\n", "ok 1 - a\n1..1"},
      {"unittest", "test_a (a.B.test_a) ... \n", "ok\nRan 1 test in 0.1s\n\nOK"},
  };
  for (const Capture& inner : real_captures()) {
    for (const Outer& outer : outers) {
      if (inner.receipt.starts_with(outer.runner) || inner.receipt.starts_with("no runner") ||
          (outer.runner == "TAP" && inner.output.find("ok 1") != inner.output.npos)) {
        continue;
      }
      EXPECT_EQ(receipt_of(outer.start + inner.output + outer.end), outer.runner + ": 1 passed")
          << inner.title;
    }
  }
}

TEST(TestOutput, TellsAChildOfTheSameRunnerFromItsParent) {
  expect_receipts({
      {"=== RUN   TestA\n=== RUN   TestB\n--- FAIL: TestB (0.00s)\nFAIL\n"
       "--- PASS: TestA (0.00s)\nPASS",
       "Go: 1 passed"},
      {"=== RUN   TestA\n=== PAUSE TestA\n=== CONT  TestA\n=== RUN   TestHelper\n"
       "--- PASS: TestA (0.00s)\nPASS",
       "Go: 1 passed"},
      // Before Go 1.20, a paused test that logs is said to continue.
      {"=== RUN   TestA\n=== PAUSE TestA\n=== CONT  TestA\n=== RUN   TestB\n"
       "--- FAIL: TestB (0.00s)\n--- PASS: TestA (0.00s)\nFAIL",
       "Go: 1 passed; failed TestB"},
      {"[==========] Running 1 test\n[ RUN      ] A.B\n"
       "[==========] Running 1 test\n[ RUN      ] C.D\nc.cc:1: Failure\n[  FAILED  ] C.D\n"
       "[==========] 1 test ran.\n[  FAILED  ] C.D\n"
       "[       OK ] A.B\n[==========] 1 test ran.",
       "googletest: 1 passed"},
      {"=== test session starts ===\na.py::test_a === test session starts ===\n"
       "b.py::test_b FAILED\n=== 1 failed in 0.01s ===\nPASSED\n=== 1 passed in 0.02s ===",
       "pytest: 1 passed"},
      {"\nrunning 2 tests\n\nrunning 1 test\ntest c ... FAILED\n"
       "test result: FAILED. 0 passed; 1 failed\ntest result: ok. 2 passed; 0 failed",
       "Rust: 2 passed"},
      {"Test project /a\nStart 1: a\n1/1 Test #1: a ....***Failed\n"
       "Test project /b\nStart 1: b\n1/1 Test #1: b ....***Failed\n"
       "0% tests passed, 1 tests failed out of 1\nThe following tests FAILED:\n1 - b (Failed)\n"
       "0% tests passed, 1 tests failed out of 1",
       "ctest: 0 passed; failed a"},
  });
}

TEST(TestOutput, ALaterRunnerDoesNotEndOneThatHasBrokenOff) {
  expect_receipts({
      {"=== RUN   TestA\n=== RUN   TestB\n--- PASS: TestB (0.00s)\nPASS",
       "Go: 0 passed, no last line, in TestA"},
      {"\nrunning 1 test\n   Doc-tests a\n\nrunning 1 test\ntest b ... ok\n"
       "test result: ok. 1 passed; 0 failed",
       "Rust: 1 passed, no last line"},
      {"=== test session starts ===\n=== test session starts ===\n=== 1 passed in 0.01s ===",
       "pytest: 0 passed, no last line"},
      {"ok 1 - a\n1 passed in 0.01s", "TAP: 1 passed, no last line"},
      {std::string(72, '.') + " [ 40%]", "pytest: 0 passed, no last line"},
  });
}

TEST(TestOutput, LeavesUncountedPassesToTheExitCode) {
  expect_receipts({
      {"ok  \ta\t0.1s\n1 skipped in 0.01s", "no runner: 0 passed, 1 skipped"},
      {std::string(72, '.') + " [ 90%]\n..   [100%]", "no runner: 0 passed"},
      {"=== test session starts ===\n=== 3 tests collected in 0.01s ===", "no runner: 0 passed"},
      {"PASS a.js\nPASS b.js", "no runner: 0 passed"},
      // A skipped class counts as skipped, but not as run.
      {"s.\nRan 1 test in 0.1s\n\nOK (skipped=1)", "unittest: 1 passed, 1 skipped"},
  });
}

TEST(TestOutput, ACachedResultOfGoIsNoPass) {
  expect_receipts({
      {"ok  \ta\t(cached)", "Go: 0 passed, 1 cached, empty"},
      {"=== RUN   TestA\n--- PASS: TestA (0.00s)\nPASS\nok  \ta\t(cached)",
       "Go: 0 passed, 1 cached, empty"},
      {"ok  \ta\t(cached)\nok  \tb\t0.1s", "no runner: 0 passed, 1 cached"},
  });
}

TEST(TestOutput, NoticesFailuresThatOnlyTheTotalsHave) {
  const std::string summary = "=== short test summary info ===\nFAILED a.py::b - x\n";
  expect_receipts({
      {summary + "NEWLY a.py::c - x\n=== 2 failed in 0.10s ===",
       "pytest: 0 passed, 1 unread; failed a.py::b"},
      {summary + "ERROR a.py::b - x\n=== 1 failed, 1 error in 0.10s ===",
       "pytest: 0 passed; failed a.py::b"},
      {summary + "SUBFAILED[a b] (i=1) a.py::c - x\n=== 2 failed in 0.10s ===",
       "pytest: 0 passed; failed a.py::b; failed a.py::c"},
      {summary + "=== 1 failed, 1 subtests failed in 0.10s ===",
       "pytest: 0 passed, 1 unread; failed a.py::b"},
      {"0% tests passed, 2 tests failed out of 2\n\nThe following tests FAILED:\n\t1 - a (Failed)",
       "ctest: 0 passed, 1 unread; failed a"},
      {"\nrunning 2 tests\ntest a ... FAILED\ntest result: FAILED. 0 passed; 2 failed",
       "Rust: 0 passed, 1 unread; failed a"},
      {"Ran 2 tests in 0.1s\n\nFAILED (failures=1, errors=1)", "unittest: 0 passed, 2 unread"},
  });
}

TEST(TestOutput, ReadsAbridgedAndImitatedOutput) {
  expect_receipts({
      {"[ RUN      ] A.B\n[       OK ] A.B (1 ms)", "googletest: 1 passed"},
      {"[==========] a: Running 1 test(s).\n[ RUN      ] a\n[  FAILED  ] a\n"
       "[==========] a: 1 test(s) run.",
       "googletest: 0 passed; failed a"},
      {"50% tests passed, 1 tests failed out of 2\n\n"
       "The following tests FAILED:\n\t  1 - save (Failed)",
       "ctest: 1 passed; failed save"},
      {"100% tests passed, 0 tests failed out of 2", "ctest: 2 passed"},
      {"=== short test summary info ===\nFAILED a.py::b - x\n=== 1 failed, 2 passed in 0.10s ===",
       "pytest: 2 passed; failed a.py::b"},
      {"\n\n  a\n    1) b\n\n\n  0 passing (9ms)\n  1 failing\n\n"
       "  1) a\n       b:\n     Error: no\n      at Context.<anonymous> (a.js:10:9)",
       "mocha: 0 passed; failed a b at a.js:10"},
      {"running 1 test\ntest a ... ignored\n\ntest result: ok. 0 passed; 0 failed; 1 ignored",
       "Rust: 0 passed, 1 skipped"},
      // Surefire 3
      {"[INFO] -----\n[INFO]  T E S T S\n[INFO] Running a.B\n"
       "[ERROR] Tests run: 2, Failures: 2, Errors: 0, Time elapsed: 1 s <<< FAILURE! -- in a.B\n"
       "[ERROR] a.B.c(int)[1] -- Time elapsed: 0 s <<< FAILURE!\nError\n\tat a.B.c(B.java:3)\n\n"
       "[ERROR] a.B.d -- Time elapsed: 0 s <<< FAILURE!\nError\n\tat a.B.d(B.java:4)\n\n"
       "[INFO] Results:\n[WARNING] Flakes:\n[WARNING] a.B.d\n[ERROR]   Run 1: B.d:4 no\nmore\n"
       "[INFO]   Run 2: PASS\n[ERROR] Tests run: 2, Failures: 1, Errors: 0, Skipped: 0, Flakes: 1",
       "Maven: 1 passed; failed a.B#c(int)[1] at B.java:3; retried a.B#d at B.java:4"},
  });
}

TEST(TestOutput, NoLogLineOpensARunner) {
  for (const char* log : {"PASS\nFAIL\nOK\nok",
                          "ok 1\nok 2",
                          "running 3 tests\ndone",
                          "=== RUN   backup",
                          "--- FAIL: disk (3s)",
                          "=== ERRORS ===\nnone",
                          "[==========] 100%",
                          "....... [ 50%]",
                          "Starting test server at port 80\n[ok]: up",
                          "Test project /a\nTotal Tests: 2",
                          "Start 1: load",
                          "connect (db.local) ... ok",
                          "Loading ... ok",
                          "  setup\n    ✔ done",
                          "\n\n  Steps\n    1) load",
                          "Ran 3 tests.",
                          "3 skipped in 2s",
                          "Tests: 3 total",
                          "Failures (2):\n  disk: full",
                          "T E S T S",
                          "[INFO] BUILD SUCCESS",
                          "Result: PASS"}) {
    EXPECT_EQ(receipt_of(log), "no runner: 0 passed") << log;
  }
}

TEST(TestOutput, CountsEachTestOfALargeSuite) {
  std::string go = "=== RUN   TestA\n", verdicts = "--- FAIL: TestA (1.00s)\n";
  for (int i = 0; i < 50'000; ++i) {
    const std::string name = "TestA/" + std::to_string(i);
    go += "=== RUN   " + name + "\n";
    verdicts += "    --- PASS: " + name + " (0.00s)\n";
  }
  go += "=== RUN   TestA/last\n    a_test.go:7: no\n    logger.go:9: closing\n";
  EXPECT_EQ(receipt_of(go + verdicts + "    --- FAIL: TestA/last (0.00s)\nFAIL"),
            "Go: 50000 passed; failed TestA/last at a_test.go:7");
}

TEST(TestOutput, ReadsGo) {
  expect_test_reports({
      {"--- FAIL: TestA (0.00s)\n"
       "    a_test.go:3: hi\n"
       "    --- FAIL: TestA/b (0.00s)\n"
       "        a_test.go:4: no\n"
       "            leader\n"
       "FAIL",
       "<TestA/b|a_test.go:4: no|leader>"},
      {"=== RUN   TestA\n"
       "=== PAUSE TestA\n"
       "=== RUN   TestB\n"
       "=== PAUSE TestB\n"
       "=== CONT  TestB\n"
       "=== CONT  TestA\n"
       "    a.go:4: one\n"
       "=== NAME  TestB\n"
       "    a.go:5: two\n"
       "--- FAIL: TestA (0.01s)",
       "<TestA|a.go:4: one>[in TestB]"},
      {"dots..--- FAIL: TestA (1.00s)\n"
       "    a.go:1: a\n"
       "    a.go:2: b\n"
       "    a.go:3: c\n"
       "    a.go:4: d",
       "<TestA|a.go:2: b|a.go:3: c|a.go:4: d>"},
      {"=== RUN   TestA\n"
       "    a.go:1: child:\n"
       "        --- FAIL: TestB (0.00s)\n"
       "--- PASS: TestA (0.00s)",
       ""},
      {"testing: warning: no tests to run\nPASS", "[empty]"},
  });
}

TEST(TestOutput, FindsTheTestOfAGoPanic) {
  expect_test_reports({
      {"--- FAIL: TestA (0.00s)\n"
       "panic: boom [recovered]\n"
       "\tpanic: boom\n"
       "\n"
       "goroutine 19 [running]:\n",
       "<TestA|panic: boom>[cut]"},
      {"--- FAIL: TestA (0.00s)\npanic: boom\n\ngoroutine 19 [running]:\na.org/b.TestB.func1()",
       "<TestA><TestB|panic: boom>[cut]"},
      {"=== RUN   TestA\npanic: boom\n\ngoroutine 19 [running]:\n",
       "<TestA|panic: boom>[in TestA][cut]"},
      {"panic: boom\n\ngoroutine 19 [running]:\na.serve()", "[cut]"},
      {"panic: in a child\n\ngoroutine 19 [running]:\na.TestA()\nPASS", ""},
      {"panic: test timed out after 1s\n"
       "\n"
       "goroutine 19 [running]:\n"
       "a.TestMain(0x0)\n"
       "goroutine 5 [chan receive]:\n"
       "testing.(*T).Parallel(0x0)\n"
       "a.TestA(0x0)\n"
       "goroutine 6 [sleep]:\n"
       "a.TestB(0x0?)",
       "<TestB|panic: test timed out after 1s>[cut]"},
  });
}

TEST(TestOutput, ReadsPytest) {
  expect_test_reports({
      {"=== FAILURES ===\n"
       "___ A.test_p[a - b] ___\n"
       "_ _ _ _\n"
       "E   assert 1 == 2\n"
       "a.py:7: AssertionError\n"
       "--- Captured stdout call ---\n"
       "ERROR x\n"
       "E   log\n"
       "=== short test summary info ===\n"
       "FAILED a.py::A::test_p[a - b] - ass...",
       "<a.py::A::test_p[a - b]|assert 1 == 2|a.py:7: AssertionError>"},
      {"=== short test summary info ===\n"
       "ERROR a.py::test_f - OSError: [1]\n"
       "!!! stopping after 1 failures !!!\n"
       "1 error in 0.02s\n"
       "ERROR at exit",
       "<a.py::test_f|OSError: [1]>[cut]"},
      {"=== ERRORS ===\n"
       "___ ERROR collecting a.py ___\n"
       "E   ImportError\n"
       "=== short test summary info ===\n"
       "ERROR a.py\n"
       "!!! Interrupted: 1 error during collection !!!",
       "<a.py|ImportError>[cut]"},
      {"=== test session starts ===\n"
       "a.py::a[b c] FAILED   [ 25%]\n"
       "a.py::x XFAIL   [ 50%]\n"
       "a.py::s ERROR x\n"
       "PASSED\n"
       "a.py::hang ",
       "<a.py::a[b c]>[in a.py::hang]"},
      {"=== FAILURES ===\n___ test_a ___\nE   assert 0", "<test_a|assert 0>"},
      {"4 deselected in 0.04s", "[empty]"},
      {"=== no tests ran in 0.01s ===", "[empty]"},
      {"1 passed, 4 deselected in 0.04s", ""},
  });
}

TEST(TestOutput, ReadsUnittest) {
  expect_test_reports({
      {"======================================================================\n"
       "FAIL: test_u (a.U.test_u) (i=1)\n"
       "Traceback (most recent call last):\n"
       "  File \"a.py\", line 2\n"
       "    f()\n"
       "AssertionError\n"
       "Ran 1 test in 0.001s\n"
       "FAILED (failures=1)",
       "<a.U.test_u|File \"a.py\", line 2|AssertionError>"},
      {"======================================================================\n"
       "ERROR: test_u (a.U)",
       "<a.U.test_u>"},
      {"Ran 0 tests in 0.000s", "[empty]"},
  });
}

TEST(TestOutput, ReadsGoogletest) {
  expect_test_reports({
      {"[ RUN      ] I/P.A/0\n"
       "g.cc:2: Failure\n"
       "Failed\n"
       "[  FAILED  ] I/P.A/0, where GetParam() = 2 (4 ms)\n"
       "[  FAILED  ] 1 test, listed below:\n"
       "[  FAILED  ] I/P.A/0, where GetParam() = 2",
       "<I/P.A/0|g.cc:2: Failure|Failed>"},
      {"[ RUN      ] A.B\n[       OK ] A.B (0 ms)\n[ RUN      ] A.C", "[in A.C]"},
      {"[ RUN      ] A.B\ng.cc:2: Failure", "<A.B|g.cc:2: Failure>[in A.B]"},
      {"[==========] Running 0 tests from 0 test suites.", "[empty]"},
  });
}

TEST(TestOutput, ReadsRust) {
  expect_test_reports({
      {"running 2 tests\n"
       "test b - should panic ... FAILED\n"
       "test a ... FAILED\n"
       "failures:\n"
       "\n"
       "---- b stdout ----\n"
       "note: test did not panic as expected\n"
       "---- a stdout ----\n"
       "thread 'a' (11) panicked at r.rs:1:30:\n"
       "boom\n"
       "stack backtrace:\n"
       "   0: r::a\n"
       "failures:\n"
       "    a\n"
       "    b",
       "<b|note: test did not panic as expected><a|r.rs:1:30:|boom>"},
      {"running 3 tests\n"
       "test c - should panic ... \n"
       "thread 'c' panicked at r.rs:3:32:\n"
       "ok\n"
       "test d ... Error: 1\n"
       "FAILED\n"
       "test e ... ",
       "<d|Error: 1>[in e]"},
      {"running 2 tests\nb --- FAILED\n. 2/2", "<b>"},
      {"running 2 tests\n.F\nfailures:\n    m::a", "<m::a>"},
      {"running 0 tests", "[empty]"},
      {"running 1 test\ntest a ... ok\nrunning 0 tests", ""},
  });
}

TEST(TestOutput, ReadsTapResults) {
  expect_test_reports({
      // allow(unfinished): a word of TAP
      {"1..4\nnot ok 1 - a \\# b\n# exit code 134\nnot ok 2 # TODO x\nok 3 # skip\nnot ok 4",
       "<a # b|exit code 134><test 4>[tap]"},
      {"TAP version 13\n"
       "    not ok 1 - in\n"
       "      ---\n"
       "      duration_ms: 9.2\n"
       "      location: 'n.js:1:56'\n"
       "      error: |-\n"
       "        not ok 2 - x\n"
       "      ...\n"
       "    1..1\n"
       "not ok 1 - out\n"
       "1..1\n"
       "# tests 2",
       "<out/in|n.js:1:56|not ok 2 - x>[tap]"},
      // allow(unfinished): a word of TAP
      {"    not ok 1 - in\nnot ok 1 - out # TODO\n1..1", "[tap]"},
      {"Test Summary Report\n"
       "a.t (Wstat: 0 Tests: 3 Failed: 2)\n"
       "  Failed tests:  1-2\n"
       "b.t (Wstat: 0 Tests: 1 Failed: 0)\n"
       // allow(unfinished): a word of TAP
       "  TODO passed:   1",
       "<a.t, test 1><a.t, test 2>"},
      {"  not ok 1 - x\nnot ok 1 - a\n  not ok 1 - x\nnot ok 2 - b\n1..2", "<a/x><b/x>[tap]"},
      {"not ok 1 - x\nok 2 - x\nnot ok 3 - x\n1..3", "<x><x (3)>[tap]"},
  });
}

TEST(TestOutput, ChecksTapPlans) {
  expect_test_reports({
      {"1..2\nok 1", "[tap]it has planned 2 tests, and run 1"},
      {"1..1", "[tap]it has planned 1 test, and run 0"},
      {"TAP version 13\nok 1", "[tap]it has run 1 test, and printed no plan"},
      {"1..2\nBail out!  no port", "[cut][tap]it has bailed out: no port"},
      {"not ok 1 - a", "<a>[tap]it has run 1 test, and printed no plan"},
      {"1..0", "[empty][tap]"},
      {"1..0 # SKIP", "[tap]"},
      {"1..2\nok\nok", "[tap]"},
      {"1..1\nok 1\nok 1\n1..1", "[tap]"},
      {"1..1\nok then\nok 1\nok 200 from the server\nok", "[tap]"},
  });
}

TEST(TestOutput, ReadsRedis) {
  expect_test_reports({
      {"[err]: SET in MULTI in tests/a.tcl\n"
       "Expected 1\n"
       "[ok]: GET\n"
       "*** [err]: SET in MULTI in tests/a.tcl",
       "<SET in MULTI|Expected 1>"},
  });
}

TEST(TestOutput, IgnoresLogLines) {
  expect_test_reports({
      {"FAILED to connect\nFAILED\nERROR: dial (refused)\nFAIL: disk\n[  FAILED  ] to mount", ""},
      {"ok\nnot ok yet\nnot ok 503 from a\n1..5 are up\npanic: only a word", ""},
      {"test connection ...\nfailures:\n    none", ""},
      {"=== RUN   TestA\n1..5\n--- PASS: TestA (0.00s)", ""},
  });
}

TEST(TestOutput, DatesAFailureByItsFirstSign) {
  const TestReport report = read_runner_output("[ RUN      ] A.B\na:1: Failure\n[  FAILED  ] A.B");
  EXPECT_EQ(report.failed.at(0).at, VirtualTime(std::chrono::seconds(2)));
}

TEST(TestOutput, BoundsAndEscapesWhatItKeeps) {
  std::string text = "not ok 1 - \x1b\xff\n";
  for (int i = 0; i < 20; ++i) text += "#" + std::string(100'000, 'x') + "\n";
  for (int i = 0; i < 1100; ++i) text += "not ok " + std::to_string(i + 2) + "\n";
  const TestReport report = read_runner_output(text);
  ASSERT_EQ(report.failed.size(), 1000u);
  EXPECT_EQ(report.failed[0].name, "\\x1b\\xff");
  EXPECT_EQ(report.failed[0].reason, std::vector(8, std::string(1000, 'x')));
}

}  // namespace
}  // namespace tally::sim
