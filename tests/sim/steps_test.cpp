// Tests the names of steps, the rule that picks rare ones, and faults at the steps of Tally's
// nodes.

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <map>
#include <string>

#include "sim/default_subject.h"
#include "sim/plan/plan.h"
#include "sim/plan/step_faults.h"
#include "sim/replay/scenario.h"
#include "sim/world/steps/step_counts.h"
#include "sim/world/world.h"

namespace tally::sim {
namespace {

TEST(Steps, NamesKeepWordsAndLoseChance) {
  const std::map<std::string, std::string> names = {
      {"", "."},
      {"metadata1", "metadata#"},
      {"snap/db", "snap/db"},
      {"version-2/currentEpoch.tmp", "version-#/currentEpoch.tmp"},
      {"wal/000000000000000a-00000000000004f2.wal", "wal/#-#.wal"},
      {"a3f09c1e-beef-4d2b", "#-#-#"},
      {"state.aXbYcZ", "state.#"},
      {"/data/snapBDpHGw/x", "snap#/x"},
      {"tmpk_x9wq2b", "tmp#"},
      {"MANIFEST-000004", "MANIFEST-#"}};
  DiskStepNames steps;
  for (const auto& [path, name] : names) {
    EXPECT_EQ(steps.of("write", path, {}), "write " + name);
    EXPECT_EQ(steps.of("sync", path, {}), "sync " + name);
  }
  EXPECT_EQ(disk_step_name("rename", "log.7.new", "log.7"), "rename log.#.new log.#");
}

// Of 1,000 faults that wait from the middle of a run, how many begin at each step.
std::map<std::string, int> picked_steps(FaultKind kind) {
  std::map<std::string, int> picked;
  Fault fault;
  fault.set_kind(kind);
  fault.mutable_trigger()->set_from_ms(500);
  for (int pick = 0; pick < 1000; ++pick) {
    fault.mutable_trigger()->mutable_when()->mutable_step()->set_pick(pick);
    StepCounts counts;
    for (int at_ms = 0; at_ms < 1000; ++at_ms) {
      const NodeStep step = at_ms == 990     ? NodeStep{StepType::kChange, "rename"}
                            : at_ms % 2 == 0 ? NodeStep{StepType::kGrowth, "write"}
                                             : NodeStep{StepType::kSync, "sync"};
      const StepCounts::Passage passage = counts.pass(0, step, at_ms, /*follows_start=*/false);
      if (at_ms < 500 || !counts.picks(fault, passage)) continue;
      ++picked[std::string(step.name)];
      break;
    }
  }
  return picked;
}

TEST(Steps, ALateStepThatRunsOnceGetsNearlyAsManyFaultsAsAConstantOne) {
  const std::map<std::string, int> picked = picked_steps(KILL);
  EXPECT_GT(picked.at("write"), 20);
  EXPECT_GT(picked.at("rename"), picked.at("write") * 3 / 4);
}

TEST(Steps, ALongStartLeavesHalfOfTheFaultsForLater) {
  int left_count = 0;
  Fault fault;
  fault.set_kind(KILL);
  for (int pick = 0; pick < 240; ++pick) {
    fault.mutable_trigger()->mutable_when()->mutable_step()->set_pick(pick);
    StepCounts counts;
    bool has_begun = false;
    for (int i = 0; i < 1000 && !has_begun; ++i) {
      const std::string name = std::to_string(i);
      has_begun = counts.picks(fault, counts.pass(0, {.name = name}, 0, /*follows_start=*/true));
    }
    if (!has_begun) ++left_count;
  }
  EXPECT_NEAR(left_count, 120, 5);
}

TEST(Steps, OneStepStandsForEachCrashPoint) {
  StepCounts counts;
  const auto points = [&](const std::vector<std::pair<std::string, uint64_t>>& steps) {
    std::string names;
    counts.on_start(0);
    for (const auto& [name, state] : steps) {
      const StepType type = name == "W" ? StepType::kGrowth : StepType::kReport;
      if (counts.pass(0, {.type = type, .name = name, .state = state}, 0, false).is_crash_point)
        names += name;
    }
    return names;
  };
  // A send comes between d and e.
  const std::vector<std::pair<std::string, uint64_t>> start = {{"a", 0}, {"b", 0}, {"W", 0},
                                                               {"c", 1}, {"d", 1}, {"e", 2}};
  EXPECT_EQ(points(start), "aWce");
  EXPECT_EQ(points(start), "Wce");
}

TEST(Steps, TheTurnsCoverEachCrashPointOnce) {
  std::map<std::string, int> hits;
  Fault fault;
  fault.set_kind(KILL);
  for (uint64_t turn = 0; turn < kTurnCount; ++turn) {
    deal_turn(turn, fault);
    StepCounts counts;
    for (int i = 0; i < 300; ++i) {
      const std::string name = std::to_string(i % 100);
      const StepCounts::Passage passage = counts.pass(0, {StepType::kChange, name}, i, false);
      if (!counts.picks(fault, passage)) continue;
      counts.on_picked(fault, passage);
      ++hits[name];
    }
  }
  EXPECT_THAT(hits,
              testing::AllOf(testing::SizeIs(100), testing::Each(testing::Pair(testing::_, 1))));
}

TEST(Steps, ACrashThatNamesItsStepUsesUpTheTurnOfThatStep) {
  Fault named;
  named.set_kind(KILL);
  named.mutable_trigger()->mutable_when()->mutable_step()->set_name("write");
  StepCounts counts;
  const StepCounts::Passage passage = counts.pass(0, {StepType::kChange, "write"}, 0, false);
  const auto picking_turn_count = [&] {
    int count = 0;
    for (uint64_t turn = 0; turn < kTurnCount; ++turn) {
      Fault dealt;
      dealt.set_kind(KILL);
      deal_turn(turn, dealt);
      count += counts.picks(dealt, passage) ? 1 : 0;
    }
    return count;
  };
  EXPECT_EQ(picking_turn_count(), 1);
  counts.on_picked(named, passage);
  EXPECT_EQ(picking_turn_count(), 0);
}

TEST(Steps, EachHostOfALargeClusterHasItsOwnLastLine) {
  StepCounts counts;
  const auto send = [&](uint32_t host) {
    return counts.pass(host, {StepType::kSocket, "send"}, 0, /*follows_start=*/false).socket_count;
  };
  for (uint32_t host = 0; host < kProgramNodesMax; ++host) EXPECT_EQ(send(host), host + 1);
  for (uint32_t host = 0; host < kProgramNodesMax; ++host) {
    const std::string line = "line " + std::to_string(host);
    counts.pass(host, {StepType::kReport, line}, 0, /*follows_start=*/false);
  }
  counts.begin_period();
  for (uint32_t host = 0; host < kProgramNodesMax; ++host) EXPECT_EQ(send(host), 1) << host;
}

TEST(Steps, AnErrorWaitsForACallThatCanHaveIt) {
  EXPECT_THAT(picked_steps(SYNC_FAILS), testing::ElementsAre(testing::Key("sync")));
  EXPECT_THAT(picked_steps(DISK_FULL), testing::ElementsAre(testing::Key("write")));
}

TEST(Steps, TheRecordedStepsGiveTheSameRun) {
  size_t named_count = 0;
  for (uint64_t seed = 1; seed <= 10; ++seed) {
    RunSpec spec;
    ASSERT_EQ(make_run_spec(swarm_scenario(), seed, {"faults.rare_paths=8"}, spec), "");
    spec.record = true;
    const RunResult picked = run(spec);
    for (size_t i = 0; const Trigger& trigger : picked.record.trigger()) {
      *spec.plan[i++].mutable_trigger() = trigger;
      if (trigger.when().step().has_name()) ++named_count;
    }
    EXPECT_EQ(run(spec).digest, picked.digest) << seed;
  }
  EXPECT_GT(named_count, 20u);
}

TEST(Steps, TheVerySyncOfADirectoryFails) {
  Scenario scenario;
  ASSERT_EQ(parse_scenario(R"(
      params { duration_ms: 2000 }
      fault { kind: TAKE_SNAPSHOT trigger { at_ms: 1000 } target { node: 2 } }
      fault { kind: SYNC_FAILS trigger { from_ms: 1000 when { step { name: "sync ." node: 2 } } }
              target { role: SUBJECT } duration_ms: 100 })",
                           "the test", scenario),
            "");
  RunSpec spec;
  ASSERT_EQ(make_run_spec(scenario, 1, {}, spec), "");
  const RunResult result = run(spec);
  EXPECT_TRUE(result.is_ok());
  EXPECT_EQ(result.work.steps.at("sync .").faults.at("sync_fails"), 1u);
  EXPECT_TRUE(result.work.steps.contains("snapshot_begun"));
  EXPECT_FALSE(result.work.steps.contains("snapshot_saved"));
}

}  // namespace
}  // namespace tally::sim
