// Tests a power loss right before and right after each disk call of a node. The node restarts, and
// all checks of the simulator must pass, including linearizability.
#include <fmt/format.h>
#include <gtest/gtest.h>

#include <string>

#include "sim/default_subject.h"
#include "sim/plan/params.h"
#include "sim/plan/plan.h"
#include "sim/replay/scenario.h"
#include "sim/world/world.h"
#include "tests/support/effort.h"

namespace tally::sim {
namespace {

// Runs the simulation that all tests in this file share. To add a crash, pass it as "fault { ... }"
// in `crash`. Otherwise, pass "".
RunResult run_with_crash(const std::string& crash) {
  // The scenario makes node 1 perform every kind of disk write, so that the tests can crash it
  // during each one.
  Scenario scenario;
  EXPECT_EQ(parse_scenario(R"(
params {
  duration_ms: 1900
  raft { snapshot_bytes: 300 snapshot_piece_bytes: 200 kept_log_bytes: 50 }
  disk { segment_bytes: 1024 }
  workload { clients: 3 names: 6 think_us_max: 15000 }
}
fault { id: 1 kind: BIT_ROT file: "wal-" place: 200 target { node: 1 } restart: true
        trigger { at_ms: 600 } duration_ms: 50 }
fault { id: 2 kind: PARTITION target { node: 1 } trigger { at_ms: 1000 } duration_ms: 450 }
)" + crash,
                           "test", scenario),
            "");
  RunSpec spec;
  EXPECT_EQ(make_run_spec(scenario, 1, {}, spec), "");
  return run(spec);
}

// Returns how often the nodes have reported an event of this kind during the run.
uint64_t note_count(const RunResult& result, NoteKind kind) {
  return result.notes[static_cast<size_t>(kind)];
}

TEST(CrashPoints, TheScenarioCoversRepairAndSnapshots) {
  const RunResult result = run_with_crash("");
  EXPECT_EQ(result.verdict, RunResult::Verdict::kOk);
  EXPECT_EQ(note_count(result, NoteKind::repair_complete), 1u);
  EXPECT_GT(note_count(result, NoteKind::snapshot_begun), 5u);
  EXPECT_GT(note_count(result, NoteKind::snapshot_installed), 0u);
}

// Runs the scenario in run_with_crash() many times. Node 1 crashes at its first disk call, then at
// its second, and so on, until every call has been tried. Sanitizer builds try only every fortieth
// call, to save time.
class EveryDiskCall : public ::testing::TestWithParam<const char*> {};

TEST_P(EveryDiskCall, ANodeRecoversFromACrashAtThisPoint) {
  constexpr uint64_t kStep = kSanitized ? 40 : 1;
  uint64_t count = 0;
  for (uint64_t ordinal = 1;; ordinal += kStep) {
    const RunResult result = run_with_crash(
        fmt::format("fault {{ id: 3 kind: CRASH_POINT point: {} ordinal: {} target {{ node: 1 }} "
                    "trigger {{ at_ms: 0 }} }}",
                    GetParam(), ordinal));
    if (result.faults_fired[CRASH_POINT] == 0) break;
    ++count;
    ASSERT_EQ(result.verdict, RunResult::Verdict::kOk)
        << GetParam() << " " << ordinal << ": "
        << (result.violation ? result.violation->message.text() : result.reason);
  }
  RecordProperty("crash_points", static_cast<int>(count));
  fmt::print("{}: {} crash points\n", GetParam(), count);
  EXPECT_GE(count, 100 / kStep);
}

INSTANTIATE_TEST_SUITE_P(CrashPoints, EveryDiskCall,
                         ::testing::Values("BEFORE_WRITE", "AFTER_WRITE", "BEFORE_SYNC",
                                           "AFTER_SYNC"),
                         [](const auto& point) {
                           std::string name;
                           for (const char c : std::string(point.param)) {
                             if (c != '_') name += c;
                           }
                           return name;
                         });

}  // namespace
}  // namespace tally::sim
