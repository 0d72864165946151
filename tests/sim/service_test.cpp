// Tests when service is due, in the last phase and from a healthy majority, and the faults that
// follow rare paths.

#include <fmt/format.h>
#include <gtest/gtest.h>

#include <algorithm>
#include <set>
#include <string>
#include <vector>

#include "sim/default_subject.h"
#include "sim/plan/params.h"
#include "sim/raft/service_oracle.h"
#include "sim/replay/scenario.h"
#include "sim/server/hosts/lag_watch.h"
#include "sim/world/world.h"

namespace tally::sim {
namespace {

RunResult passing_run(const std::string& text) {
  Scenario scenario;
  EXPECT_EQ(parse_scenario(text, "the test", scenario), "");
  RunSpec spec;
  EXPECT_EQ(make_run_spec(scenario, 1, {}, spec), "");
  RunResult result = run(spec);
  EXPECT_FALSE(result.violation) << result.violation->message.text();
  return result;
}

uint64_t times_noted(const RunResult& result, NoteKind note) {
  return result.notes[static_cast<size_t>(note)];
}

TEST(ServiceOracle, AFailureNeedsAStatedLimit) {
  const auto fails = [](Reason met, bool may_fail) {
    Oracles oracles;
    ServiceOracle oracle(calm_params(), oracles);
    oracle.on_begin(0, 0, /*is_read=*/false, may_fail);
    oracle.on_answer(0, met);
    oracle.on_end(0, 0, Outcome::kUnknown, Reason::kTimedOut);
    return oracles.violation().has_value();
  };
  EXPECT_TRUE(fails(Reason::kNotLeader, false));
  EXPECT_TRUE(fails(Reason::kDiskFull, false));
  EXPECT_FALSE(fails(Reason::kBusy, false));
  EXPECT_FALSE(fails(Reason::kSessionsFull, false));
  EXPECT_FALSE(fails(Reason::kNotLeader, true));
}

// Client 0 is served at first, and then gets this answer for `wait`. The others wait for `usual`.
bool starves(Duration wait, Duration usual, Reason answer) {
  Oracles oracles;
  ServiceOracle oracle(calm_params(), oracles);
  VirtualTime now{};
  const auto write = [&](uint32_t client, Duration time, Reason reason) {
    oracle.on_begin(client, 0, /*is_read=*/false, /*may_fail=*/false);
    for (int i = 0; i < 4; ++i) {
      oracles.begin_event(1, now += time / 4);
      oracle.on_answer(client, reason);
    }
    oracle.on_end(client, 0, Outcome::kOk, Reason::kNone);
  };
  for (uint32_t client = 0; client < 3; ++client) write(client, usual, Reason::kBusy);
  write(0, wait, answer);
  oracle.judge_waits();
  return oracles.violation().has_value();
}

TEST(ServiceOracle, AClientStarvesEvenIfItHasBeenServedBefore) {
  EXPECT_TRUE(starves(ms(1100), ms(100), Reason::kBusy));
  EXPECT_FALSE(starves(ms(900), ms(100), Reason::kBusy)) << "not far longer";
  EXPECT_FALSE(starves(ms(300), ms(1), Reason::kBusy)) << "not long";
  EXPECT_FALSE(starves(ms(1100), ms(100), Reason::kKeysFull)) << "a table promises no turns";
}

TEST(LastPhase, HasTheWholeLoadAndOrdinaryDisks) {
  const std::string slow = "disk { sync_us_min: 900000 sync_us_max: 900000 } duration_ms: 20000";
  const RunResult probed = passing_run("healed: [1, 2, 3] params { " + slow + " }");
  const RunResult loaded = passing_run("params { " + slow + " service_ms: 2000 }");
  EXPECT_GE(probed.answers.judged, 6u) << "a write and a read at each member";
  EXPECT_LT(probed.answers.judged, 20u);
  EXPECT_GT(loaded.answers.judged, 100u);
  EXPECT_LT(loaded.answers.judged, loaded.answers.all);
}

// n1 leads, and its entries are lost. So no write is committed without n2 and n3.
TEST(HealthyMajority, NeedsWorkingDisksAndLinksAmongItsNodes) {
  for (const char* second :
       {"kind: DISK_STALL target { node: 3 }", "kind: PAUSE target { node: 3 }",
        "kind: KILL target { node: 3 }", "kind: ONE_WAY target { node: 3 } peer { node: 2 }"}) {
    const RunResult result = passing_run(fmt::format(
        R"(params {{ duration_ms: 20000 }}
           fault {{ kind: CLOCK_JUMP trigger {{ at_ms: 20 }} target {{ node: 1 }} by_ms: 1000 }}
           fault {{ kind: MESSAGES trigger {{ at_ms: 1000 }} target {{ node: 1 }} effect: LOSE
                    larger_than_bytes: 100 }}
           fault {{ trigger {{ at_ms: 1000 }} {} }})",
        second));
    EXPECT_GT(result.longest_without_service, ms(18'000)) << second;
  }
}

// The client's increment is not sent before it has a session.
TEST(HealthyMajority, TheWaitForASessionIsTimeWithoutService) {
  const RunResult result = passing_run(
      R"(params { duration_ms: 5000 workload { clients: 1 operation_timeout_ms: 10000 } }
         fault { kind: KILL trigger { at_ms: 1000 } target { node: 1 } duration_ms: 3000 }
         fault { kind: KILL trigger { at_ms: 1000 } target { node: 2 } duration_ms: 3000 }
         operation { client: 0 at_us: 1500000 counter: "c" add: 1 })");
  EXPECT_GT(result.longest_without_service, ms(2500));
}

TEST(HealthyMajority, ServesWithinTenTimeoutsWhateverTheLeaderSuffers) {
  for (const char* fault :
       {"PARTITION", "ONE_WAY", "DISK_STALL", "PAUSE", "SLOW_DISK factor: 1000",
        "SLOW_LINK by_ms: 3000", "FLAP period_ms: 150", "MESSAGES effect: LOSE message: APPEND",
        "MESSAGES effect: LOSE larger_than_bytes: 100"}) {
    const RunResult result = passing_run(
        fmt::format("params {{ duration_ms: 15000 }} fault {{ trigger {{ at_ms: 1000 }} kind: {} "
                    "target {{ role: LEADER }} }}",
                    fault));
    EXPECT_LT(result.longest_without_service, ms(2000)) << fault;
  }
}

TEST(LagWatch, AnEntryIsOverdueOnlyAfterSecondsOfSteadyContact) {
  const auto overdue = [](Duration sent_every, Duration arrives_every) {
    LagWatch watch;
    for (int i = 0; i < 6; ++i) {
      AppendRequest append;
      append.term = Term(2);
      append.sent_at = Time(i * sent_every);
      append.commit_index = LogIndex(static_cast<uint64_t>(10 + i));
      watch.on_receive(append, Time(i * arrives_every));
    }
    EXPECT_EQ(watch.overdue_in(Term(3)), LogIndex(0));
    return watch.overdue_in(Term(2));
  };
  EXPECT_EQ(overdue(ms(1200), ms(1200)), LogIndex(10));
  EXPECT_EQ(overdue(ms(1200), ms(1)), LogIndex(0)) << "they arrive together";
  EXPECT_EQ(overdue(ms(1), ms(1200)), LogIndex(0)) << "they were sent together";
}

TEST(SecondBlows, IdleClientsBeginNothing) {
  const std::string params = "params { duration_ms: 3000 } ";
  const RunResult idle =
      passing_run(params + "fault { kind: IDLE trigger { at_ms: 1000 } duration_ms: 1800 }");
  EXPECT_LT(2 * idle.ops.total(), passing_run(params).ops.total());
}

TEST(SecondBlows, AskReachesThePeerOfANote) {
  const RunResult result = passing_run(
      "params { duration_ms: 3000 workload { clients: 0 } } "
      "fault { kind: ASK target { role: NOTED_PEER } period_ms: 100 duration_ms: 950 "
      "trigger { when { note { name: 'leader_found' } } } }");
  EXPECT_GE(times_noted(result, NoteKind::read_confirmed), 10u);
  EXPECT_LE(times_noted(result, NoteKind::request_forwarded), 6u) << "only in the last round";
}

TEST(SecondBlows, ASyncFailsOnlyForTheChosenFiles) {
  const std::string text =
      "params { duration_ms: 3000 } fault { kind: SYNC_FAILS target { node: 2 } file: 'snapshot' "
      "trigger { at_ms: 1000 } duration_ms: 1000 } ";
  const std::string snapshot =
      "fault { kind: TAKE_SNAPSHOT target { node: 2 } trigger { at_ms: 1500 } }";
  EXPECT_EQ(times_noted(passing_run(text), NoteKind::disk_error), 0u);
  EXPECT_EQ(times_noted(passing_run(text + snapshot), NoteKind::disk_error), 1u);
}

TEST(SecondBlows, EndedKeysAreUsedAgain) {
  const std::string text = "params { duration_ms: 5000 workload { again_percent: ";
  EXPECT_GT(passing_run(text + "100 } }").committed_count,
            passing_run(text + "0 } }").committed_count * 5 / 4);
}

TEST(SecondBlows, RarePathsAddFaultsThatWaitForStepsButNoKindThatIsSwitchedOff) {
  std::set<FaultKind> kinds;
  for (uint64_t seed = 1; seed <= 40; ++seed) {
    RunSpec with;
    RunSpec without;
    const std::vector<std::string> sets = {"level=node", "faults.aimed_percent=0",
                                           "faults.pause=0"};
    const auto draw = [&](const std::string& paths, RunSpec& spec) {
      std::vector<std::string> all = sets;
      all.push_back("faults.rare_paths=" + paths);
      ASSERT_EQ(make_run_spec(swarm_scenario(), seed, all, spec), "");
    };
    draw("8", with);
    draw("0", without);
    EXPECT_GE(with.plan.size(), without.plan.size() + 8) << seed;
    for (size_t i = without.plan.size(); i < with.plan.size(); ++i) {
      if (with.plan[i].trigger().when().step().has_pick()) kinds.insert(with.plan[i].kind());
      EXPECT_NE(with.plan[i].kind(), PAUSE) << seed;
    }
  }
  EXPECT_TRUE(kinds.contains(SYNC_FAILS));
  EXPECT_GT(kinds.size(), 10u);
}

}  // namespace
}  // namespace tally::sim
