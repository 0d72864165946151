// Tests that the simulator says when it spares the nodes, and spares them only where it must.

#include <gtest/gtest.h>

#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

#include "sim/cli/runner/watchdog.h"
#include "sim/default_subject.h"
#include "sim/replay/scenario.h"
#include "sim/world/world.h"

namespace tally::sim {
namespace {

RunSpec spec_of(const std::string& text, uint64_t seed = 1) {
  Scenario scenario;
  EXPECT_EQ(parse_scenario(text, "the test", scenario), "");
  RunSpec spec;
  EXPECT_EQ(make_run_spec(scenario, seed, {}, spec), "");
  return spec;
}

RunResult run_text(const std::string& text, uint64_t seed = 1) {
  RunResult result = run(spec_of(text, seed));
  EXPECT_FALSE(result.violation) << result.violation->message.text();
  return result;
}

uint64_t count_of(const RunResult& result, std::string_view reason) {
  const auto found = result.excuses.find(std::string(reason));
  return found == result.excuses.end() ? 0 : found->second;
}

uint64_t count_of(const RunResult& result, NoteKind note) {
  return result.notes[static_cast<size_t>(note)];
}

// Node 2 loses power twelve times, and the block with its newest batch turns into zeros.
RunResult run_with_zeroed_ends(const std::string& params) {
  return run_text("params { duration_ms: 5000 " + params + " } " +
                  "fault { kind: BIT_ROT target { node: 2 } aim: NEWEST_WRITE damage: ZEROS "
                  "block_bytes: 4096 restart: true trigger { at_ms: 1000 } duration_ms: 50 "
                  "times: 12 every_ms: 300 }");
}

TEST(Excuses, ZeroedBlocksNeedNone) {
  const RunResult result = run_with_zeroed_ends("workload { think_us_max: 200000 }");
  EXPECT_EQ(result.faults_fired[BIT_ROT], 12u);
  EXPECT_GT(count_of(result, NoteKind::repair_complete), 8u);
  EXPECT_EQ(result.excuses, ExcuseCounts());
}

TEST(Excuses, ConfirmedSyncsNeedNone) {
  const RunResult result = run_with_zeroed_ends("disk { confirm_syncs: true }");
  EXPECT_EQ(result.excuses, ExcuseCounts());
  EXPECT_GT(count_of(result, NoteKind::repair_complete), 8u);
}

// With node 3 down, every entry exists only on the leader and on node 2.
constexpr const char* kThirdNodeDown =
    "fault { kind: CRASH target { node: 3 } trigger { at_ms: 0 } } ";

TEST(Excuses, NorDoesALastBatchThatNoQuorumOfOthersHas) {
  uint64_t unrepaired = 0;
  for (uint64_t seed = 1; seed <= 8; ++seed) {
    // A block would take earlier batches with it. A sector often holds only the last one.
    const RunResult result = run_text(
        std::string("params { duration_ms: 1500 disk { sync_us_min: 10000 sync_us_max: 20000 } "
                    "workload { clients: 8 pipeline: 4 } } ") +
            kThirdNodeDown +
            "fault { kind: BIT_ROT target { node: 2 } aim: NEWEST_WRITE damage: ZEROS place: 511 "
            "restart: true trigger { at_ms: 1200 } duration_ms: 50 }",
        seed);
    EXPECT_EQ(result.faults_fired[BIT_ROT], 1u);
    EXPECT_EQ(count_of(result, excuse::kBatchAndMarkersGivenBack), 0u);
    unrepaired += count_of(result, NoteKind::repair_begun) == 0;
  }
  EXPECT_GT(unrepaired, 0u) << "no batch was taken from its copy";
}

TEST(Excuses, ADeclinedLostWriteCountsAsACrash) {
  const RunResult result =
      run_text(std::string("params { duration_ms: 2000 } ") + kThirdNodeDown +
               "fault { kind: LOST_WRITE target { node: 2 } trigger { when { committed: 30 } } "
               "duration_ms: 50 }");
  EXPECT_EQ(count_of(result, excuse::kLostWriteDeclined), 1u);
  EXPECT_EQ(result.faults_fired[LOST_WRITE], 0u);
  EXPECT_EQ(result.faults_fired[CRASH], 2u);
}

TEST(Excuses, AClusterWaitsIfAPowerLossGarblesTheBatchesOfAMajority) {
  const RunResult result = run_text(
      "params { duration_ms: 2000 faults { damage_majority: 1 } } "
      "fault { kind: BIT_ROT target { node: 1 } target { node: 2 } aim: NEWEST_WRITE "
      "damage: GARBAGE restart: true trigger { at_ms: 1200 } duration_ms: 50 }");
  EXPECT_EQ(count_of(result, NoteKind::repair_begun), 2u);
  EXPECT_EQ(count_of(result, excuse::kNoElectableLeader), 1u);
}

TEST(Excuses, AGarbledInterruptedWriteOfOneNodeNeedsNone) {
  const RunResult result = run_text(
      "params { duration_ms: 5000 disk { sync_us_min: 10000 sync_us_max: 20000 } } "
      "fault { kind: BIT_ROT target { node: 2 } aim: INTERRUPTED_WRITE damage: GARBAGE "
      "restart: true trigger { at_ms: 1000 } duration_ms: 50 times: 10 every_ms: 350 }");
  EXPECT_GT(count_of(result, NoteKind::repair_complete), 0u);
  EXPECT_EQ(result.excuses, ExcuseCounts());
}

TEST(Excuses, TallyServesAtAnySteadySpeedWithoutAnExcuse) {
  for (const std::string slow :
       {"disk { sync_us_min: 2000000 sync_us_max: 2000000 }",
        "disk { sync_us_min: 400000 sync_us_max: 400000 bytes_per_ms: 40 }",
        "network { latency_us_min: 2000000 latency_us_max: 2000000 }"}) {
    const RunResult result = run(
        spec_of("params { duration_ms: 200000 raft { heartbeat_ms: 60 request_timeout_ms: 20000 } "
                "workload { operation_timeout_ms: 80000 } " +
                slow + " }"));
    EXPECT_EQ(result.verdict, RunResult::Verdict::kOk) << slow;
    EXPECT_EQ(result.excuses, ExcuseCounts()) << slow;
    EXPECT_GT(result.committed_count, 30u) << slow;
  }
}

void spin_in_one_event() {
  volatile uint64_t event = 1;
  const tools::Watchdog watchdog(&event, 100);
  while (event == 1) {
  }
}

TEST(WatchdogDeathTest, EndsAProcessWhoseEventDoesNotEnd) {
  EXPECT_EXIT(spin_in_one_event(), testing::ExitedWithCode(tools::kExitEndlessEvent), "");
}

}  // namespace
}  // namespace tally::sim
