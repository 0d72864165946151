#include "sim/explain/program_log.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include "sim/plan/failure_id.h"
#include "sim/plan/oracle_list.h"
#include "sim/programs/story/lost_files.h"
#include "sim/programs/story/program_story.h"
#include "tests/sim/trace_lines.h"

namespace tally::sim {
namespace {

using testing::Contains;
using testing::ElementsAre;

VirtualTime moment_ms(int64_t count) { return VirtualTime(ms(count)); }

ProgramLog printed_log(const std::vector<std::pair<int64_t, std::string>>& lines) {
  ProgramLog log;
  for (const auto& [at_ms, line] : lines) log.add(moment_ms(at_ms), line);
  return log;
}

std::vector<std::string> story_texts(const std::vector<TraceLine>& lines) {
  std::vector<std::string> texts;
  for (const TraceLine& line : lines) texts.push_back(line.text());
  return texts;
}

TEST(ProgramLog, TellsErrorsFromOtherLines) {
  for (const char* line :
       {"2030-01-01  0:00:11 0 [ERROR] InnoDB: Page 3 is short", "panic: tocommit(7) is too high",
        R"({"level":"fatal","msg":"no wal"})", "java.io.IOException: No snapshot found",
        "KeyError: 'a'", "1:M 01 Jan 2030 00:00:01.5 # Bad file format", "00:01 E | wal: short",
        "    2030-01-01T00:00:05.610Z [ERROR] agent: no ID", "struct.error: too short",
        "E0101 00:01 log.cpp:339] data lost"}) {
    EXPECT_TRUE(is_error_line(line)) << line;
  }
  for (const char* line :
       {"[Warning] Aborted connection", "00:01 W | rafthttp: failed to dial", "0 errors so far",
        "opens /var/error/log", "    raise ValueError(a)", "  12: core::panic",
        "W0101 00:01 node.cpp:9] Fail to dial", "INFO error=nil", ""}) {
    EXPECT_FALSE(is_error_line(line)) << line;
  }
}

TEST(ProgramLog, AShapeLacksWhatDiffersBetweenRuns) {
  EXPECT_EQ(shape_of_line("7:M Jan 1 00:00:07 [ERROR] table 'a' at /data/db/a.ibd: crc 0x3f."),
            "ERROR table at crc");
  EXPECT_EQ(shape_of_line("Assertion in ./src/v2/page.cc:17"), "Assertion in page.cc");
}

TEST(ProgramLog, QuotesTheFirstErrorOfTheLastBurst) {
  const ProgramLog log = printed_log({{500, "error: lost n2"},
                                      {900, "error: page 7 is short"},
                                      {950, "error: no engine"},
                                      {1020, "error: aborting"},
                                      {2000, "bye"}});
  EXPECT_EQ(log.last_words(moment_ms(1000)).text(), ". Its first error: error: page 7 is short");
  EXPECT_EQ(log.symptom(moment_ms(1000)), "error page is short");
}

TEST(ProgramLog, PassesOverErrorsThatTheProgramHasSurvived) {
  const ProgramLog log =
      printed_log({{100, "cannot dial n2"}, {899, "cannot dial n3"}, {900, "panic: term 4"}});
  EXPECT_EQ(log.symptom(moment_ms(900)), "panic term");
  EXPECT_EQ(log.symptom(moment_ms(901)), "");
  EXPECT_EQ(log.last_words(moment_ms(901)).text(),
            ". Its last lines: cannot dial n2 | cannot dial n3 | panic: term 4");
}

TEST(Symptom, TellsFailuresApartUnlessNoneIsExpected) {
  const std::string kind = "a server does not start";
  const std::string one = with_symptom(kind, "no log");
  const std::string other = with_symptom(kind, "no log header");
  EXPECT_EQ(failure_id("process", one), failure_id("process", kind));
  EXPECT_EQ(current_clause("process", one), one);
  const std::string again = with_symptom(kind + " again", "no log");
  for (const auto& [expected, found, matches] :
       {std::tuple(kind, one, true), std::tuple(one, one, true), std::tuple(one, other, false),
        std::tuple(one, kind, false), std::tuple(kind, again, false)}) {
    EXPECT_EQ(is_expected_failure("process", expected, found), matches) << found;
    EXPECT_EQ(is_expected_failure("process: " + expected, "process: " + found), matches) << found;
  }
  EXPECT_FALSE(is_expected_failure("check: CHECK(a", "check: CHECK(a: b)"));
}

TEST(Symptom, NoListedClauseSeemsToHaveOne) {
  for (const OracleDescription& oracle : all_oracles()) {
    for (const auto clause : oracle.clauses)
      EXPECT_EQ(without_symptom(oracle.name, clause), clause);
  }
}

TEST(LostFiles, ComplaintsAndReadsComeFirst) {
  std::vector<ProgramRecord> programs(2);
  std::vector<TraceLine> lines;
  for (const std::string name : {"a", "b", "log", "read", "read-last", "log.1"}) {
    programs[1].losses.push_back({moment_ms(5), {"/data/" + name}, "cuts " + name});
    lines.push_back(told(1, Who::node(2), "cuts " + name, TraceLine::kFileLoss, moment_ms(5)));
  }
  programs[1].losses[3].read_at = moment_ms(6);
  programs[1].losses[4].read_at = moment_ms(7);
  lines.push_back(printed(2, 1, "error in b"));
  lines.push_back(printed(3, 2, "error in ./log.1."));
  fold_lost_files(programs, lines);
  EXPECT_THAT(
      story_texts(lines),
      ElementsAre(
          "cuts log.1 (a later error names this file)", "cuts read-last (read after the restart)",
          "cuts read (read after the restart)",
          "the power loss takes 3 more changes of 3 files, 0 of them read after the restart",
          "| error in b", "| error in ./log.1."));
}

TEST(ProgramStory, LeavesOutTheLogOfTheBootIfOnlyRequestsAreToBlame) {
  const std::vector<TraceLine> lines = {printed(1, 1, "welcome"), told(2, Who::client(0), "put"),
                                        printed(3, 1, "compacting"),
                                        told(4, Who::client(0), "get")};
  const auto is_get = [](const TraceLine& line) { return line.text() == "get"; };
  EXPECT_THAT(story_texts(program_story(lines, is_get, 60)),
              ElementsAre("put", "| compacting", "get"));
}

TEST(ProgramStory, KeepsTheErrorThatTheVerdictQuotes) {
  std::vector<TraceLine> lines = {told(1, {Who::kFault}, "crash"), printed(2, 1, "error: log")};
  for (uint64_t event = 3; event < 100; ++event) {
    lines.push_back(printed(event, 1, "error: " + std::string(event, 'x')));
  }
  const auto none = [](const TraceLine& /*line*/) { return false; };
  EXPECT_THAT(story_texts(program_story(
                  lines, none, 4,
                  "n1 exits" + FailureText::quoting("", std::vector<std::string>{"error: log"}))),
              Contains("| error: log"));
}

TEST(ProgramStory, KeepsTheFirstErrorOfEachServerAmongThoseOfTheTest) {
  std::vector<TraceLine> lines = {told(1, {Who::kFault}, "pause"), printed(2, 1, "error: timeout"),
                                  printed(3, 2, "error: no reply")};
  lines[0].targets = {2};
  for (uint64_t event = 4; event < 100; ++event)
    lines.push_back(printed(event, 3, "error: " + std::string(event, 'x')));
  const auto none = [](const TraceLine& /*line*/) { return false; };
  const auto story = story_texts(program_story(lines, none, 4, {}, VirtualTime(), Who::node(3)));
  EXPECT_THAT(story, Contains("| error: timeout"));
  EXPECT_THAT(story, Contains("| error: no reply"));
  EXPECT_THAT(story, testing::Not(Contains("| error: xxxx")));
}

}  // namespace
}  // namespace tally::sim
