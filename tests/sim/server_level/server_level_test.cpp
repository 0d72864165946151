// Tests the server level: how it is chosen, and that its runs can be repeated like any others.
#include "sim/server/server_level.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <algorithm>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "sim/default_subject.h"
#include "sim/explain/explain.h"
#include "sim/plan/levels.h"
#include "sim/plan/progress.h"
#include "sim/replay/scenario.h"
#include "sim/server/platform/text_search.h"
#include "sim/tally/tally_subject.h"
#include "sim/workload/string_map.h"
#include "sim/workload/workload.h"
#include "sim/world/cluster.h"
#include "sim/world/world.h"
#include "tests/sim/trace_lines.h"

namespace tally::sim {
namespace {

using testing::ContainsRegex;
using testing::HasSubstr;

class ServerLevelTest : public testing::Test {
 protected:
  ServerLevelTest() { enable_server_level(); }
  ~ServerLevelTest() override { set_server_cluster(nullptr); }

  static RunSpec short_run(uint64_t seed, std::vector<std::string> assignments = {}) {
    assignments.insert(assignments.end(), {"level=server", "duration_ms=15000"});
    RunSpec spec;
    EXPECT_EQ(make_run_spec(swarm_scenario(), seed, assignments, spec), "");
    return spec;
  }
  static std::string error_of(std::string_view text, RunSpec& spec) {
    Scenario scenario;
    const std::string error = parse_scenario(text, "test", scenario);
    return error.empty() ? make_run_spec(scenario, 1, {}, spec) : error;
  }
  // `fault` strikes n2 of an idle cluster after five seconds. The run must pass.
  static std::string trace_with(const std::string& fault) {
    RunSpec spec;
    EXPECT_EQ(error_of("params { level: SERVER groups: 2 duration_ms: 10000 workload { clients: 1 "
                       "think_us_max: 900000 } } fault { trigger { at_ms: 5000 } "
                       "target { node: 2 } " +
                           fault + " } healed: [1, 2, 3]",
                       spec),
              "");
    std::string trace;
    spec.trace = [&](const TraceLine& line) { trace += line.text() + "\n"; };
    const RunResult result = run(spec);
    EXPECT_FALSE(result.violation) << result.violation->message.text();
    return trace;
  }
  static int server_seed_count(const Scenario& scenario) {
    int count = 0;
    for (uint64_t seed = 1; seed <= 100; ++seed) {
      RunSpec spec;
      EXPECT_EQ(make_run_spec(scenario, seed, {}, spec), "");
      count += is_server_level(spec.params) ? 1 : 0;
    }
    return count;
  }
};

TEST_F(ServerLevelTest, AStoryEndsWithTheRequestItsCommandInTheLogAndItsAnswer) {
  RunSpec spec;
  ASSERT_EQ(error_of(R"(params { level: SERVER groups: 2 duration_ms: 3000 workload { clients: 1 } }
      operation { client: 0 at_us: 1500000 counter: "c1" add: 10 manner: PIPELINED via: REDIS }
      operation { client: 0 at_us: 2000000 counter: "c10" add: 10 via: REDIS }
      operation { client: 0 at_us: 2500000 counter: "c2" add: 1 via: HTTP })",
                     spec),
            "");
  spec.explain = true;
  World world(spec);
  RunResult result = world.run();
  const auto summary_of = [&](size_t operation) {
    result.violation = Violation{Oracle::kLinearizability, "a clause", "a message", 1, {operation}};
    const std::string text = unwrapped_story(explain_text(spec, result, world.story(), 10));
    return text.substr(std::min(text.size(), text.find("\nRequests, ")));
  };
  EXPECT_THAT(summary_of(0), ContainsRegex("over Redis: MULTI, INCRBY c1 10, GET c1, EXEC\n[^\n]*"
                                           "commits entry [^\n]*increment c1 by 10[^\n]*\n[^\n]*"
                                           "10, 10. for 'MULTI[^\n]*\n\n"));
  EXPECT_THAT(summary_of(2), ContainsRegex("over HTTP: PUT [^\n]*\n[^\n]*put counters c2@0 value=v1"
                                           "[^\n]*\n[^\n]*: 201 "));
}

TEST(Verdicts, NameTheFieldThatIsWrong) {
  EXPECT_EQ(first_difference(R"({"id":17,"role":"foreign","term":2})",
                             R"({"id":*,"role":"leader","term":2})"),
            R"('"role":"leader"' instead of '"role":"foreign"')");
  EXPECT_EQ(first_difference("", "OK"), "'OK' instead of ''");
  const std::string healthy = R"({"id":1,"a":")" + std::string(3000, 'x') + R"("},)";
  EXPECT_EQ(complaint_in(healthy + R"({"id":2,"error":"down"},)" + healthy + "tallyctl: why"),
            R"("id":2,"error":"down"; tallyctl: why)");
}

TEST_F(ServerLevelTest, TheSeedDecidesUnlessThereIsAScenario) {
  EXPECT_EQ(server_seed_count(swarm_scenario()), 10);
  Scenario scenario;
  scenario.set_swarm(true);
  EXPECT_EQ(server_seed_count(scenario), 0);
}

TEST_F(ServerLevelTest, AProgramThatHasNotEnabledItStaysAtTheNodeLevel) {
  set_server_cluster(nullptr);
  EXPECT_EQ(server_seed_count(swarm_scenario()), 0);
  RunSpec spec;
  EXPECT_THAT(error_of("params { level: SERVER }", spec), HasSubstr("enable_server_level()"));
}

TEST_F(ServerLevelTest, SeveralGroupsChooseItIfTheyCan) {
  const auto level_of = [](std::string_view text) {
    RunSpec spec;
    EXPECT_EQ(error_of(text, spec), "");
    // A capsule must keep its level, even if shrinking removes the fault that has decided it.
    spec.plan.clear();
    const Params::Level level = spec.params.level();
    EXPECT_EQ(error_of(scenario_text(explicit_scenario(spec)), spec), "");
    EXPECT_EQ(spec.params.level(), level);
    return level;
  };
  EXPECT_EQ(level_of("params { groups: 2 }"), Params::SERVER);
  EXPECT_EQ(level_of("params { groups: 2 level: NODE }"), Params::NODE);
  EXPECT_EQ(level_of("params { groups: 2 } fault { kind: MESSAGES effect: LOSE duration_ms: 1 "
                     "trigger { at_ms: 1 } target { node: 1 } }"),
            Params::NODE);
  set_server_cluster(nullptr);
  EXPECT_EQ(level_of("params { groups: 2 }"), Params::NODE);
}

TEST_F(ServerLevelTest, SeveralGroupsSurviveRandomFaultsButNeedCounters) {
  for (uint64_t seed = 1; seed <= 4; ++seed) {
    const RunResult result = run(short_run(seed, {"groups=4"}));
    EXPECT_FALSE(result.violation) << "seed " << seed << ": " << result.violation->message.text();
  }
  RunSpec spec;
  EXPECT_THAT(make_run_spec(swarm_scenario(), 1, {"groups=2", "workload.records=true"}, spec),
              HasSubstr("groups must be 1"));
}

TEST_F(ServerLevelTest, AFaultOfTheOtherLevelIsAnError) {
  RunSpec spec;
  EXPECT_THAT(error_of("fault { kind: STOP trigger { at_ms: 1 } target { node: 1 } }", spec),
              HasSubstr("only the server level"));
  EXPECT_THAT(
      error_of("fault { kind: RESET_LINKS silence: MUTE trigger { at_ms: 1 } target { node: 1 } }",
               spec),
      HasSubstr("the field silence, which only the server level"));
  EXPECT_THAT(error_of("params { level: NODE groups: 2 } fault { kind: WIPE group: 2 trigger { "
                       "at_ms: 1 } target { node: 1 } }",
                       spec),
              HasSubstr("the field group, which only the server level"));
}

TEST_F(ServerLevelTest, PeersReplaceConnectionsThatStayMute) {
  constexpr std::string_view kNoticed = "nothing has arrived for 6 seconds";
  EXPECT_THAT(trace_with("kind: RESET_LINKS silence: MUTE"), HasSubstr(kNoticed));
  EXPECT_THAT(trace_with("kind: RESET_LINKS"), testing::Not(HasSubstr(kNoticed)));
}

TEST_F(ServerLevelTest, DamageReachesTheFileNodeTheEndOfALogAndEveryGroup) {
  const std::string rot = "kind: BIT_ROT restart: true duration_ms: 100 ";
  EXPECT_THAT(trace_with(rot + "file: 'NODE'"), HasSubstr("NODE: the file is damaged"));
  EXPECT_THAT(trace_with(rot + "damage: CUT file: 'wal-'"), HasSubstr("starts with a damaged log"));
  EXPECT_THAT(trace_with("kind: WIPE duration_ms: 100 group: 2"), HasSubstr("the log is gone"));
}

TEST_F(ServerLevelTest, ARunBuildsOnTheOperationsOfARestoredOrRecoveredCluster) {
  for (const auto& [past, sign] : {std::pair("server { past: 1 }", "restored directory="),
                                   std::pair("server { past: 2 } spares: 2", "unsafe-recover")}) {
    RunSpec spec;
    ASSERT_EQ(error_of(std::string("params { level: SERVER groups: 2 nodes: 3 ") + past +
                           " workload { names: 1 } } "
                           "operation { client: 0 at_us: 2000000 counter: 'c0' get: true }",
                       spec),
              "");
    std::string trace;
    spec.trace = [&](const TraceLine& line) { trace += line.text() + "\n"; };
    const RunResult result = run(spec);
    ASSERT_FALSE(result.violation) << result.violation->message.text();
    EXPECT_THAT(trace, HasSubstr(sign));
    const auto read = std::ranges::find(result.history, Operation::Kind::kGet, &Operation::kind);
    ASSERT_NE(read, result.history.end());
    EXPECT_GT(read->value, 0);
    EXPECT_EQ(read->value, result.values.at("c0"));
  }
}

TEST_F(ServerLevelTest, APastThatCannotHappenIsAnErrorUnlessTheSeedHasDrawnIt) {
  RunSpec spec;
  EXPECT_THAT(error_of("params { level: NODE server { past: 1 } }", spec),
              HasSubstr("the level 'server'"));
  EXPECT_THAT(error_of("params { level: SERVER server { past: 2 } }", spec), HasSubstr("spares"));
  EXPECT_THAT(error_of("params { level: SERVER workload { map: true } server { past: 1 } }", spec),
              HasSubstr("needs counters"));
  for (uint64_t seed = 1; seed <= 50; ++seed) {
    EXPECT_EQ(short_run(seed, {"workload.map=true"}).params.server().past(), 0);
  }
}

TEST_F(ServerLevelTest, ARecoveredNodeGetsNewPeersInRandomRuns) {
  uint64_t change_count = 0;
  for (uint64_t seed = 1; seed <= 3; ++seed) {
    const RunResult result = run(short_run(seed, {"server.past=2", "nodes=3", "spares=2"}));
    EXPECT_FALSE(result.violation) << "seed " << seed << ": " << result.violation->message.text();
    change_count += result.member_changes.committed;
  }
  EXPECT_GE(change_count, 3u);
}

TEST_F(ServerLevelTest, DamageThatCannotBeDoneIsAnError) {
  const auto error_with = [](const std::string& fields) {
    RunSpec spec;
    return error_of(
        "params { groups: 2 } fault { kind: BIT_ROT trigger { at_ms: 1 } "
        "target { node: 1 } " +
            fields + " }",
        spec);
  };
  EXPECT_THAT(error_with("group: 3"), HasSubstr("needs a group within 1 .. 2"));
  EXPECT_THAT(error_with("damage: CUT"), HasSubstr("only with restart: true"));
  EXPECT_THAT(error_with("damage: MISSING"), HasSubstr("only with restart: true"));
  EXPECT_THAT(error_with("group: 2 damage: ZEROS"), HasSubstr("only in group 1"));
  EXPECT_THAT(error_with("group: 2 file: 'NODE'"), HasSubstr("only in group 1"));
}

TEST_F(ServerLevelTest, ARunIsTheSameWithATraceAndAsAScenario) {
  for (uint64_t seed = 1; seed <= 4; ++seed) {
    RunSpec spec = short_run(seed);
    const RunResult result = run(spec);
    EXPECT_FALSE(result.violation) << "seed " << seed << ": " << result.violation->message.text();
    Scenario scenario;
    ASSERT_EQ(parse_scenario(scenario_text(explicit_scenario(spec)), "spelled", scenario), "");
    ASSERT_EQ(make_run_spec(scenario, seed, {}, spec), "");
    spec.explain = true;
    EXPECT_EQ(run(spec).digest, result.digest) << "seed " << seed;
  }
}

TEST_F(ServerLevelTest, LastingFaultsOutlastTheOraclesPatienceAtBothLevels) {
  for (const char* level : {"level=node", "level=server"}) {
    std::set<FaultKind> kinds;
    for (uint64_t seed = 1; seed <= 2000; ++seed) {
      RunSpec spec;
      if (!make_run_spec(swarm_scenario(), seed, {level}, spec).empty()) continue;
      if (!spec.variation_of.empty()) continue;
      for (const Fault& fault : spec.plan) {
        if (fault.duration_ms() > outage_ms_max(spec.params, 2)) kinds.insert(fault.kind());
      }
    }
    for (const FaultKind kind :
         {MESSAGES, PARTITION, ONE_WAY, FLAP, SLOW_LINK, SLOW_DISK, DISK_STALL, PAUSE}) {
      EXPECT_TRUE(kinds.contains(kind)) << level << ": " << FaultKind_Name(kind);
    }
  }
}

TEST_F(ServerLevelTest, CanLoseLargeMessagesButNotThoseOfOneType) {
  const std::string fault =
      "params { level: SERVER } fault { kind: MESSAGES trigger { at_ms: 1 } effect: LOSE "
      "larger_than_bytes: 200";
  RunSpec spec;
  EXPECT_EQ(error_of(fault + " }", spec), "");
  EXPECT_THAT(error_of(fault + " message: APPEND }", spec), HasSubstr("whatever their type"));
}

TEST_F(ServerLevelTest, RunsOtherStateMachines) {
  for (const char* workload : {"workload.map=true", "workload.records=true"}) {
    const RunResult result = run(short_run(1, {workload, "faults.interval_ms=0"}));
    EXPECT_FALSE(result.violation) << workload << ": " << result.violation->message.text();
    EXPECT_GT(result.ops.ok, 20u) << workload;
  }
}

// Such servers have neither the Redis port nor labelled records, which the scripts talk to.
TEST_F(ServerLevelTest, AMachineWithoutCountersRunsInASingleGroup) {
  const StringMap machine;
  const Subject subject = tally_subject(machine_requests(machine, string_map_workload()));
  RunSpec spec;
  ASSERT_EQ(
      make_run_spec(subject, {}, 1,
                    {"level=server", "groups=1", "server.script_ms=500", "duration_ms=3000"}, spec),
      "");
  const RunResult result = run(spec);
  EXPECT_TRUE(result.is_ok()) << fingerprint(result);
}

}  // namespace
}  // namespace tally::sim
