// Tests for scenarios, which are text files that describe a simulated run. Each file in scenarios/
// must give its expected result, and must give the same run every time. If a scenario contains an
// error, the message must name the position in the text or the name of the field.
#include "sim/replay/scenario.h"

#include <fmt/format.h>
#include <gtest/gtest.h>

#include <algorithm>
#include <filesystem>
#include <fstream>
#include <iterator>
#include <regex>
#include <set>
#include <utility>

#include "sim/default_subject.h"
#include "sim/plan/fault_kinds.h"
#include "sim/plan/params.h"
#include "sim/plan/plan.h"
#include "sim/replay/corrections.h"
#include "tests/support/effort.h"
#include "tests/support/surroundings.h"

namespace tally::sim {
namespace {

namespace fs = std::filesystem;
using ::testing::ValuesIn;
using RunVerdict = RunResult::Verdict;

// ---- tests of the files in scenarios/

std::vector<std::string> scenario_names() {
  std::vector<std::string> names;
  for (const auto& entry : fs::directory_iterator(fs::path(source_path("scenarios")))) {
    if (entry.path().extension() == ".txtpb") names.push_back(entry.path().stem().string());
  }
  std::sort(names.begin(), names.end());
  return names;
}

Scenario load(const std::string& name) {
  const fs::path path = fs::path(source_path("scenarios")) / (name + ".txtpb");
  std::ifstream file(path, std::ios::binary);
  const std::string text(std::istreambuf_iterator<char>(file), {});
  Scenario scenario;
  EXPECT_EQ(parse_scenario(text, path.string(), scenario), "");
  return scenario;
}

RunResult run_scenario(const Scenario& scenario, uint64_t seed) {
  RunSpec spec;
  const std::string error = make_run_spec(scenario, seed, {}, spec);
  EXPECT_EQ(error, "");
  if (!error.empty()) return {};
  RunResult result = run(spec);
  apply_expectations(scenario, result);
  return result;
}

std::string describe_result(const RunResult& result) {
  if (!result.violation) return to_string(result.verdict) + " " + result.reason;
  return std::string(name_of(result.violation->oracle)) + ": " + result.violation->message.text();
}

bool expects_violation(const Scenario& scenario) {
  return std::any_of(scenario.expect().begin(), scenario.expect().end(),
                     [](const Expect& expect) { return expect.has_violation(); });
}

class ScenarioFile : public ::testing::TestWithParam<std::string> {};

TEST_P(ScenarioFile, HasAMatchingNameAStoryASeedAndExpectations) {
  const Scenario scenario = load(GetParam());
  EXPECT_EQ(scenario.name(), GetParam());
  EXPECT_FALSE(scenario.story().empty());
  EXPECT_TRUE(scenario.has_seed());
  EXPECT_GT(scenario.expect_size(), 0) << "nothing would show that the story did not happen";
}

TEST_P(ScenarioFile, PassesAndGivesTheSameDigestTwice) {
  const Scenario scenario = load(GetParam());
  const auto seed = static_cast<uint64_t>(scenario.seed());
  const RunResult first = run_scenario(scenario, seed);
  EXPECT_EQ(first.faults_without_effect, 0u)
      << "a fault of the scenario does nothing (--trace text says which)";
  EXPECT_EQ(first.verdict, RunVerdict::kOk) << describe_result(first);
  if (kSanitized) return;  // the comparison of two runs is left to the other builds
  const RunResult second = run_scenario(scenario, seed);
  EXPECT_EQ(first.digest, second.digest);
  EXPECT_EQ(first.checkpoints, second.checkpoints);
}

// A scenario's expectations apply only to its own seed. With another seed, the run only has to
// pass the simulator's general checks.
TEST_P(ScenarioFile, CausesNoViolationWithAnotherSeed) {
  if (kSanitized) GTEST_SKIP() << "PassesAndGivesTheSameDigestTwice executes the same code";
  const Scenario scenario = load(GetParam());
  if (expects_violation(scenario)) GTEST_SKIP() << "it breaks a rule on purpose, with any seed";
  RunSpec spec;
  ASSERT_EQ(make_run_spec(scenario, static_cast<uint64_t>(scenario.seed()) + 1000, {}, spec), "");
  const RunResult result = run(spec);
  EXPECT_EQ(result.verdict, RunVerdict::kOk) << describe_result(result);
}

std::string test_name(const ::testing::TestParamInfo<std::string>& file) {
  std::string name = file.param;
  std::replace(name.begin(), name.end(), '-', '_');
  return name;
}

INSTANTIATE_TEST_SUITE_P(Files, ScenarioFile, ValuesIn(scenario_names()), test_name);

// We don't want to keep useless scenario files. So each one must do at least one of these things:
// - Catch a bug that we insert on purpose (`./dev bugs --stories` checks this).
// - Cause a kind of event that no other scenario causes.
// - Show what goes wrong when one of Tally's assumptions is false.
TEST(Scenarios, EachCatchesABugOrShowsAUniqueNoteOrAViolation) {
  if (kSanitized) GTEST_SKIP() << "runs what ScenarioFile runs; release sees what it is about";
  std::vector<std::vector<uint64_t>> notes;
  // lit[i] is the number of scenarios in which some node reports an event of kind i.
  std::vector<uint64_t> scenario_counts(kNoteCount, 0);
  for (const std::string& name : scenario_names()) {
    const Scenario scenario = load(name);
    notes.push_back(run_scenario(scenario, static_cast<uint64_t>(scenario.seed())).notes);
    for (size_t i = 0; i < kNoteCount; ++i) scenario_counts[i] += notes.back()[i] > 0 ? 1 : 0;
  }
  size_t position = 0;
  for (const std::string& name : scenario_names()) {
    const Scenario scenario = load(name);
    EXPECT_TRUE(scenario.has_group()) << name;
    for (const std::string& bug : scenario.catches()) {
      EXPECT_TRUE(fs::exists(fs::path(source_path("tests/bugs")) / (bug + ".patch")))
          << name << " catches " << bug;
    }
    bool has_unique_note = false;
    for (size_t i = 0; i < kNoteCount; ++i) {
      has_unique_note |= notes[position][i] > 0 && scenario_counts[i] == 1;
    }
    EXPECT_TRUE(scenario.catches_size() > 0 || has_unique_note || expects_violation(scenario))
        << name << " shows nothing of its own";
    ++position;
  }
}

// The nodes must refuse two increments in this scenario: one would break the client's bounds, and
// the other would overflow 64 bits.
TEST(Scenarios, OutOfBoundsAndOverflowingIncrementsAreRejected) {
  const Scenario scenario = load("refused-by-bounds-and-64-bits");
  const RunResult result = run_scenario(scenario, static_cast<uint64_t>(scenario.seed()));
  for (const auto reason : {Operation::RejectReason::kBounds, Operation::RejectReason::kOverflow}) {
    // At least one increment must have been refused for this `reason`. We look in the clients'
    // history, because only the answers to clients contain the reason.
    EXPECT_TRUE(std::any_of(result.history.begin(), result.history.end(),
                            [&](const Operation& each) {
                              return each.status == Operation::Status::kRejected &&
                                     each.reject_reason == reason;
                            }))
        << static_cast<int>(reason);
  }
}

// If a scenario expects a violation and gets it, the run passes. The result must still say what the
// violation was.
TEST(Scenarios, AnExpectedViolationIsDescribed) {
  const Scenario scenario = load("lease-with-wrong-clocks");
  const RunResult result = run_scenario(scenario, static_cast<uint64_t>(scenario.seed()));
  EXPECT_EQ(result.verdict, RunVerdict::kOk) << describe_result(result);
  EXPECT_EQ(result.reason.rfind("violation, as expected: reads: ", 0), 0u) << result.reason;
  EXPECT_GE(result.committed_count, 60u) << "the faults begin after 60 committed entries";
}

// A leader with a lease answers reads without asking its followers, so wrong clocks can make it
// return old values. With leases switched off, the same wrong clocks must do no harm.
TEST(Scenarios, WithoutLeasesWrongClocksDoNoHarm) {
  Scenario scenario = load("lease-with-wrong-clocks");
  scenario.mutable_params()->mutable_raft()->set_lease_ms(0);
  scenario.clear_expect();
  const RunResult result = run_scenario(scenario, static_cast<uint64_t>(scenario.seed()));
  EXPECT_EQ(result.verdict, RunVerdict::kOk) << describe_result(result);
}

TEST(Scenarios, FilesExistForTheCommonFailures) {
  const std::vector<std::string> names = scenario_names();
  for (const char* name :
       {"leader-isolated-with-uncommitted-tail", "minority-rejoins-with-higher-term", "bridge-node",
        "whole-cluster-crash", "slow-disk-on-leader", "one-way-cut-from-leader", "flapping-link",
        "hung-disk-on-leader", "failed-sync-stops-the-node", "full-disk-on-all",
        "start-up-order"}) {
    EXPECT_TRUE(std::binary_search(names.begin(), names.end(), name)) << name;
  }
}

// ---- errors in the text of a scenario

std::string parse_error(const std::string& text) {
  Scenario scenario;
  return parse_scenario(text, "file.txtpb", scenario);
}

TEST(ScenarioText, ErrorsNameTheLineAndTheColumn) {
  EXPECT_EQ(parse_error("name: \"x\"\nfault { kind: NO_SUCH_FAULT }\n").rfind("file.txtpb:2:", 0),
            0u);
  EXPECT_EQ(parse_error("params { nodes: 3\n").rfind("file.txtpb:2:1: ", 0), 0u);
  EXPECT_EQ(parse_error("\n\n  storey: \"x\"\n").rfind("file.txtpb:3:", 0), 0u);
  EXPECT_EQ(parse_error("params { nodes: three }").rfind("file.txtpb:1:17: ", 0), 0u);
}

TEST(ScenarioText, ErrorsSayWhatIsUnknown) {
  EXPECT_NE(parse_error("params { raft { heartbeat: 3 } }").find("heartbeat"), std::string::npos);
  EXPECT_NE(parse_error("fault { kind: MELTDOWN }").find("MELTDOWN"), std::string::npos);
}

TEST(ScenarioText, EmptyTextParsesWithoutError) { EXPECT_EQ(parse_error(""), ""); }

// ---- Tests for scenarios that have valid syntax, but whose settings do not fit together

std::string spec_error(const std::string& text, std::vector<std::string> assignments = {}) {
  Scenario scenario;
  EXPECT_EQ(parse_scenario(text, "test", scenario), "");
  RunSpec spec;
  return make_run_spec(scenario, 1, assignments, spec);
}

struct ErrorCase {
  const char* text;
  const char* error_part;  // what the error message must mention
};

constexpr const char* kAt = "trigger { at_ms: 5 }";

const ErrorCase kErrorCases[] = {
    {"fault { kind: CRASH target { node: 4 } trigger { at_ms: 5 } }", "node 4"},
    {"fault { kind: CRASH target { node: 0 } trigger { at_ms: 5 } }", "node 0"},
    {"fault { kind: CRASH target { node: 1 } target { node: 1 } trigger { at_ms: 5 } }", "twice"},
    {"fault { kind: CRASH trigger { at_ms: 5 } }", "targets"},
    {"fault { kind: RING target { node: 1 } trigger { at_ms: 5 } }", "ring takes 0"},
    {"fault { kind: CRASH target { } trigger { at_ms: 5 } }", "neither a node nor a role"},
    {"fault { target { node: 1 } trigger { at_ms: 5 } }", "kind"},
    {"fault { kind: CRASH target { node: 1 } }", "trigger"},
    {"fault { kind: CRASH target { node: 1 } trigger { } }", "at_ms and when"},
    {"fault { kind: CRASH target { node: 1 } trigger { at_ms: 5 when { committed: 1 } } }",
     "at_ms and when"},
    {"fault { kind: CRASH target { node: 1 } trigger { when { } } }", "empty condition"},
    {"fault { kind: CRASH target { node: 1 } trigger { when { node_leads: 9 } } }", "node 9"},
    {"fault { kind: CRASH target { node: 1 } trigger { when { leader_elected: false } } }",
     "leader_elected"},
    {"fault { kind: CRASH target { node: 1 } trigger { when { uncommitted_tail: -1 } } }",
     "uncommitted_tail"},
    {"fault { kind: CRASH target { node: 1 } trigger { at_ms: -5 } }", "at_ms within 0 .."},
    {"fault { kind: CRASH target { node: 1 } trigger { at_ms: 5 after_ms: 7 } }", "after_ms"},
    {"fault { kind: CRASH target { node: 1 } trigger { at_ms: 5 from_ms: 7 } }", "from_ms"},
    {"fault { kind: CRASH target { node: 1 } sent_arrive: true trigger { at_ms: 5 } }",
     "has sent_arrive"},
    {"fault { kind: CRASH target { node: 1 } trigger { at_ms: 10000 } }", "before healing"},
    {"fault { kind: CRASH target { node: 1 } trigger { at_ms: 5 } duration_ms: -1 }",
     "duration_ms within 0 .."},
    {"fault { kind: CRASH target { node: 1 } trigger { at_ms: 5 } clients: true }", "clients"},
    {"fault { kind: FLAP target { node: 1 } trigger { at_ms: 5 } }", "period_ms"},
    {"fault { kind: SLOW_DISK target { node: 1 } trigger { at_ms: 5 } }", "factor"},
    {"fault { kind: CLOCK_JUMP target { node: 1 } trigger { at_ms: 5 } }", "by_ms"},
    {"fault { kind: SLOW_LINK target { node: 1 } trigger { at_ms: 5 } }", "by_ms"},
    {"fault { kind: CRASH_POINT target { node: 1 } trigger { at_ms: 5 } }", "point"},
    {"fault { kind: DISK_FULL target { node: 1 } room_bytes: -1 trigger { at_ms: 5 } }",
     "room_bytes"},
    {"fault { kind: DISK_STALL trigger { at_ms: 5 } }",
     "fault 1 has 0 targets, but disk_stall takes 1 to 32"},
    {"fault { kind: BIT_ROT target { node: 1 } place: -1 trigger { at_ms: 5 } }", "place"},
    {"fault { kind: WIPE target { node: 1 } place: 1 trigger { at_ms: 5 } }", "wipe does not take"},
    {"fault { kind: CRASH target { node: 1 } restart: true trigger { at_ms: 5 } }",
     "crash does not"},
    {"fault { kind: CRASH target { node: 1 } point: AFTER_SYNC trigger { at_ms: 5 } }",
     "has point, which crash does not take"},
    {"fault { kind: KILL target { node: 1 } ordinal: 1 trigger { at_ms: 5 } }",
     "has ordinal, which kill does not take"},
    {"fault { kind: CRASH_POINT point: AFTER_SYNC target { node: 1 } ordinal: 0 "
     "trigger { at_ms: 5 } }",
     "needs an ordinal of at least 1"},
    {"fault { kind: PAUSE target { node: 1 } peer { node: 2 } trigger { at_ms: 5 } }", "has peer"},
    {"fault { kind: RING by_ms: 5 trigger { at_ms: 5 } }", "has by_ms"},
    {"fault { kind: CRASH target { node: 1 } factor: 5 trigger { at_ms: 5 } }", "has factor"},
    {"fault { kind: ONE_WAY target { node: 1 } period_ms: 5 trigger { at_ms: 5 } }", "period_ms"},
    {"fault { kind: KILL target { node: 1 } room_bytes: 5 trigger { at_ms: 5 } }", "room_bytes"},
    {"fault { kind: MESSAGES trigger { at_ms: 5 } }", "effect"},
    {"fault { kind: MESSAGES effect: CORRUPT trigger { at_ms: 5 } }", "takes only LOSE, DELAY"},
    {"fault { kind: MESSAGES effect: DELAY trigger { at_ms: 5 } }", "by_ms within"},
    {"fault { kind: MESSAGES effect: LOSE by_ms: 5 trigger { at_ms: 5 } }", "by_ms"},
    {"fault { kind: MESSAGES effect: LOSE count: 0 trigger { at_ms: 5 } }", "count"},
    {"fault { kind: MESSAGES effect: LOSE message: APPEND message: APPEND trigger { at_ms: 5 } }",
     "APPEND twice"},
    {"fault { kind: RING effect: LOSE trigger { at_ms: 5 } }", "has effect"},
    {"fault { kind: RING message: APPEND trigger { at_ms: 5 } }", "has message"},
    {"fault { kind: RING count: 2 trigger { at_ms: 5 } }", "has count"},
    {"fault { kind: CRASH target { node: 1 } trigger { when { appended { index: 0 } } } }",
     "appended.index of at least 1"},
    {"fault { kind: CRASH target { node: 1 } trigger { when { appended { index: 3 node: 4 } } } }",
     "node 4"},
    {"fault { kind: CRASH target { node: 1 } trigger { when { note { name: 'fog' } } } }", "'fog'"},
    {"fault { kind: CRASH target { node: 1 } trigger { when { note { name: 'committed' node: 8 } } "
     "} }",
     "node 8"},
    {"fault { kind: CRASH target { node: 1 } trigger { when { note { name: 'committed' count: 0 } "
     "} } }",
     "note count of at least 1"},
    {"fault { kind: CRASH target { role: SUBJECT } trigger { at_ms: 5 } }", "SUBJECT"},
    {"fault { kind: CRASH target { role: SUBJECT } trigger { when { committed: 3 } } }", "SUBJECT"},
    {"fault { kind: CRASH target { role: LEADER pick: 1 } trigger { at_ms: 5 } }", "pick"},
    {"fault { kind: PARTITION target { role: LEADER } peer { role: LEADER } trigger { at_ms: 5 } }",
     "names LEADER twice"},
    {"fault { kind: PARTITION target { role: LEADER_MAJORITY } peer { role: LEADER } trigger { "
     "at_ms: 5 } }",
     "LEADER_MAJORITY and LEADER, which both include the leader"},
    {"fault { kind: RING times: 3 trigger { at_ms: 5 } }", "both times and every_ms"},
    {"fault { kind: RING times: 0 every_ms: 5 trigger { at_ms: 5 } }", "times within"},
    {"fault { kind: RING times: 2 every_ms: 0 trigger { at_ms: 5 } }", "every_ms within"},
    {"fault { id: 4 kind: RING times: 2 every_ms: 9 trigger { at_ms: 5 } }",
     "has both id and times"},
    {"fault { kind: RING times: 2 every_ms: 9999 trigger { at_ms: 5 } }",
     "fault 2 begins at 10004"},
    {"operation { client: 0 counter: '\xff' add: 1 }", "UTF-8"},
    {"expect { value { counter: 'a' } }", "counter and equals"},
    {"params { faults { damage_majority: 2 } }", "faults.damage_majority is 2"},
    {"fault { id: 3 kind: RING trigger { at_ms: 5 } } fault { id: 3 kind: RING trigger { at_ms: 6 "
     "} }",
     "id 3"},
    {"healed: 1 healed: 4", "node 4"},
    {"healed: 1 healed: 1", "node 1 twice"},
    {"healed: 2", "1 of the 3 nodes, but a quorum needs 2"},
    {"seed: -1", "seed is -1"},
    {"seed: 9007199254740992", "seed is 9007199254740992"},
    {"expect { }", "expect is empty"},
    {"expect { seen: \"moon_landing\" }", "'moon_landing'"},
    {"expect { never_seen: \"moon_landing\" }", "'moon_landing'"},
    {"expect { violation: \"gravity\" }", "'gravity'"},
    {"expect { leader_among: 7 }", "node 7"},
    {"expect { leader_within_ms: -1 }", "leader_within_ms"},
    {"expect { clause: \"x\" }", "expect.violation"},
    {"expect { violation: 'hang' clause: 'the healed nodes do not elect a leader' }",
     "is not a clause of oracle hang"},
    {"expect { seen: 'became_leader' never_seen: 'became_leader' }", "both in seen and"},
    {"expect { never_seen: 'became_leader' } expect { seen: 'became_leader' }", "both in seen and"},
    {"noise { from: 1 to: 4 ordinal: 1 effect: LOSE }", "noise 1 names node 4"},
    {"noise { from: 1 to: 1 ordinal: 1 effect: LOSE }", "noise 1 goes from node 1 to itself"},
    {"noise { from: 1 to: 2 ordinal: 0 effect: LOSE }", "ordinal"},
    {"noise { from: 1 to: 2 ordinal: 1 }", "effect"},
    {"noise { from: 1 to: 2 ordinal: 1 effect: LOSE at_us: -5 }", "at_us within 0 .."},
    {"noise { from: 1 to: 2 client: 0 ordinal: 1 effect: DELAY }",
     "needs exactly one of the fields from and to"},
    {"noise { from: 1 client: 3 ordinal: 1 effect: DELAY }", "names client 3; clients are 0 .. 2"},
    {"noise { from: 1 client: 0 ordinal: 1 effect: LOSE }", "so its effect must be DELAY"},
    {"operation { client: 3 counter: 'a' add: 1 }", "operation 1 names client 3"},
    {"operation { client: 0 lane: 1 counter: 'a' add: 1 }", "workload.pipeline"},
    {"operation { client: 0 counter: 'a' add: 1 at_us: -1 }", "at_us"},
    {"operation { client: 0 counter: 'a' add: 1 plus_ns: 1000 }", "plus_ns within 0 .. 999"},
    {"operation { client: 0 add: 1 }", "counter"},
    {"operation { client: 0 counter: 'a' }", "either add or get: true"},
    {"operation { client: 0 counter: 'a' get: true add: 1 }", "either add or get: true"},
    {"operation { client: 0 counter: 'a' get: true upper: 1 }", "is a read, but lower and upper"},
    {"operation { client: 0 counter: 'a' add: 1 lower: 10 upper: 2 }", "lower 10 above upper 2"},
    {"fault { kind: PARTITION target { node: 1 } target { node: 2 } target { node: 3 } "
     "trigger { at_ms: 5 } }",
     "names all nodes"},
    {"fault { kind: FLAP target { node: 1 } target { node: 2 } target { node: 3 } period_ms: 5 "
     "trigger { at_ms: 5 } }",
     "names all nodes"},
    {"operation { client: 0 counter: 'liveness' add: 1 }", "liveness"},
    {"operation { client: 0 request: 'put a b' }", "workload.map is false"},
    {"params { workload { map: true } } operation { client: 0 counter: 'a' add: 1 }",
     "needs the field request"},
    {"operation { client: 0 counter: 'a' add: 1 } operation { client: 0 counter: 'a' add: -1 }",
     "operation 2 adds -1"},
    {"params { nodes: 0 }", "nodes is 0"},
    {"params { network { loss_ppm: 900001 } }", "network.loss_ppm is 900001"},
    {"params { raft { heartbeat_ms: 101 } }", "raft.heartbeat_ms"},
    {"params { network { latency_us_min: 2000 } }", "network.latency_us_min"},
    {"params { disk { sync_us_min: 9000 } }", "disk.sync_us_min"},
};

TEST(ScenarioText, InvalidSettingsGiveAnErrorThatNamesTheProblem) {
  for (const ErrorCase& error_case : kErrorCases) {
    const std::string error = spec_error(error_case.text);
    EXPECT_NE(error.find(error_case.error_part), std::string::npos)
        << error_case.text << "\n  gives: '" << error << "'";
  }
}

TEST(ScenarioText, EveryRefusalHasALineToWrite) {
  for (const ErrorCase& error_case : kErrorCases) {
    Scenario scenario;
    std::string line;
    if (parse_scenario(error_case.text, "", scenario).empty()) {
      RunSpec spec;
      ScenarioPart culprit;
      ASSERT_NE(make_run_spec(default_subject(), scenario, 1, {}, spec, &culprit), "");
      line = corrected_line(default_subject(), scenario, 1, {}, culprit);
    } else {
      line = example_line(error_case.text);
    }
    EXPECT_NE(line, "") << error_case.text;
    EXPECT_EQ(parse_scenario(line, "", scenario), "") << error_case.text;
  }
}

TEST(ScenarioText, TheExampleOfEveryKindOfFaultIsValid) {
  for (const FaultKind kind : default_subject().faults) {
    if (traits_of(kind).group == FaultGroup::kServer) continue;
    const std::string named = fmt::format("kind: {}", FaultKind_Name(kind));
    const std::string line = example_line("fault { " + named + " at_ms: 5 }");
    EXPECT_NE(line.find(named + " "), std::string::npos) << line;
    EXPECT_EQ(spec_error(line), "") << line;
  }
}

TEST(ScenarioText, BoundaryValuesAreAccepted) {
  EXPECT_EQ(spec_error("seed: 9007199254740991"), "");
  EXPECT_EQ(spec_error("params { raft { heartbeat_ms: 100 election_timeout_ms: 200 } }"), "");
  EXPECT_EQ(spec_error("params { nodes: 9 network { loss_ppm: 900000 } }"), "");
  EXPECT_EQ(spec_error(std::string("fault { kind: CRASH target { node: 3 } ") + kAt + " }"), "");
  EXPECT_EQ(spec_error("healed: 3 healed: 2"), "");
  EXPECT_EQ(spec_error("operation { client: 0 counter: 'a' add: 1 lower: 2 upper: 2 }"), "");
  // A partition that puts all nodes on the same side separates nothing, so it is normally an error.
  // It is allowed if the clients are on the other side, or if the cluster has only one node.
  EXPECT_EQ(spec_error("fault { kind: PARTITION target { node: 1 } target { node: 2 } "
                       "target { node: 3 } clients: true trigger { at_ms: 5 } }"),
            "");
  EXPECT_EQ(spec_error("params { nodes: 1 } healed: 1 "
                       "fault { kind: PARTITION target { node: 1 } trigger { at_ms: 5 } }"),
            "");
}

// Every time value in a plan of faults has an upper limit, so that it cannot overflow when it is
// converted to nanoseconds. For each field, the limit itself must be accepted, and the next larger
// value must be rejected.
TEST(ScenarioText, TimeFieldsRejectValuesOutOfRange) {
  struct TimeFieldCase {
    const char* before;
    const char* field;
    const char* after;
    int64_t max;
  };
  const TimeFieldCase all[] = {
      {"fault { kind: CRASH target { node: 1 } trigger { at_ms: 5 } ", "duration_ms", "}",
       kPlanMsMax},
      {"fault { kind: FLAP target { node: 1 } trigger { at_ms: 5 } ", "period_ms", "}", kPlanMsMax},
      {"fault { kind: SLOW_LINK target { node: 1 } trigger { at_ms: 5 } ", "by_ms", "}",
       kPlanMsMax},
      {"fault { kind: MESSAGES effect: DELAY trigger { at_ms: 5 } ", "by_ms", "}", kPlanMsMax},
      {"fault { kind: RING trigger { when { committed: 1 } ", "after_ms", "} }", kPlanMsMax},
      {"fault { kind: RING trigger { when { committed: 1 } ", "deadline_ms", "} }", kPlanMsMax},
      {"fault { kind: RING trigger { when { committed: 1 } ", "from_ms", "} }", kPlanMsMax},
      {"noise { from: 1 to: 2 ordinal: 1 effect: LOSE ", "at_us", "}", kPlanMsMax * 1000},
      {"operation { client: 0 counter: 'a' add: 1 ", "at_us", "}", kPlanMsMax * 1000},
  };
  for (const TimeFieldCase& field_case : all) {
    const auto error_at = [&](int64_t value) {
      return spec_error(fmt::format("{} {}: {} {}", field_case.before, field_case.field, value,
                                    field_case.after));
    };
    EXPECT_EQ(error_at(field_case.max), "");
    for (const int64_t beyond : {int64_t{-1}, field_case.max + 1, 9'000'000'000'000'000}) {
      EXPECT_NE(error_at(beyond).find(std::string("needs ") + field_case.field + " within"),
                std::string::npos)
          << field_case.before << error_at(beyond);
    }
  }
  // A fault may be delayed by at most one billion ms (after_ms). This fault is just below the
  // limit, but it repeats 5 ms later. The repetition is over the limit, so it must be rejected.
  EXPECT_NE(spec_error("fault { kind: RING times: 2 every_ms: 5 "
                       "trigger { when { committed: 1 } after_ms: 999999996 } }")
                .find("fault 2 needs after_ms within"),
            std::string::npos);
}

TEST(ScenarioText, TheSumOfAllClockJumpsIsLimited) {
  const std::string jumps =
      "fault { kind: CLOCK_JUMP target { node: 1 } by_ms: 1000000000 times: 1000 every_ms: 1 "
      "trigger { at_ms: 5 } }";
  EXPECT_EQ(spec_error(jumps), "");
  EXPECT_NE(spec_error(jumps + " fault { kind: CLOCK_JUMP target { node: 2 } by_ms: 1 "
                               "trigger { at_ms: 5 } }")
                .find("fault 1001 raises the sum of all clock jumps"),
            std::string::npos);
}

TEST(ScenarioText, MaximumTimeValuesRunWithoutAViolation) {
  Scenario scenario;
  ASSERT_EQ(parse_scenario("params { duration_ms: 2000 } "
                           "fault { kind: CRASH target { node: 1 } trigger { at_ms: 500 } "
                           "duration_ms: 1000000000 } "
                           "fault { kind: FLAP target { node: 2 } trigger { at_ms: 600 } "
                           "period_ms: 1000000000 duration_ms: 300 } "
                           "fault { kind: CLOCK_JUMP target { node: 3 } trigger { at_ms: 700 } "
                           "by_ms: 1000000000 } "
                           "fault { kind: RING trigger { when { committed: 1 } "
                           "after_ms: 1000000000 deadline_ms: 1000000000 } }",
                           "test", scenario),
            "");
  RunSpec spec;
  ASSERT_EQ(make_run_spec(scenario, 1, {}, spec), "");
  const RunResult result = run(spec);
  EXPECT_FALSE(result.violation) << result.violation->message.text();
}

TEST(ScenarioText, InvalidSettingsAreReportedWithLineAndColumn) {
  const std::string text =
      "name: 'x'\n"
      "fault { kind: RING trigger { at_ms: 5 } }\n"
      "  fault {\n    kind: CRASH trigger { at_ms: 5 } target { node: 8 } }\n"
      "expect { seen: 'moon_landing' }\n";
  Scenario scenario;
  FieldLocations locations;
  ASSERT_EQ(parse_scenario(text, "f", scenario, &locations), "");
  RunSpec spec;
  ScenarioPart part;
  EXPECT_NE(make_run_spec(scenario, 1, {}, spec, &part), "");
  EXPECT_EQ(location_prefix(part, locations), "f:4:47: ");
  EXPECT_NE(make_run_spec(scenario, 1, {"nodes=9"}, spec, &part), "");
  EXPECT_EQ(location_prefix(part, locations), "f:5:1: ");
  part = ScenarioPart();  // an error in --set has no position in the text
  EXPECT_NE(make_run_spec(scenario, 1, {"nodes=x"}, spec, &part), "");
  EXPECT_EQ(location_prefix(part, locations), "");
}

TEST(ScenarioText, AnErrorInAFaultPointsToTheOffendingField) {
  const auto place = [](const std::string& text) {
    Scenario scenario;
    FieldLocations locations;
    EXPECT_EQ(parse_scenario(text, "f", scenario, &locations), "");
    RunSpec spec;
    ScenarioPart part;
    EXPECT_NE(make_run_spec(scenario, 1, {}, spec, &part), "");
    return location_prefix(part, locations);
  };
  const std::string start = "fault { kind: RING trigger { at_ms: 5 } }\nfault { kind: CRASH\n";
  EXPECT_EQ(place(start + "target { node: 1 }\n target { node: 1 } trigger { at_ms: 5 } }"),
            "f:4:11: ");
  EXPECT_EQ(place(start + "target { role: LEADER pick: 1 } trigger { at_ms: 5 } }"), "f:3:23: ");
  EXPECT_EQ(place(start + "target { node: 1 } trigger { at_ms: 5\n  after_ms: 1 } }"), "f:4:3: ");
  EXPECT_EQ(place(start + "target { node: 1 } trigger { when { note { name: 'fog' } } } }"),
            "f:3:44: ");
  EXPECT_EQ(place(start + "target { node: 1 } trigger { at_ms: 5 }\nby_ms: 3 }"), "f:4:1: ");
  EXPECT_EQ(place(start + "target { node: 1 } trigger { at_ms: 5 } times: 3 }"), "f:3:41: ");
  // If a required field is missing, the error must give the line and column of the block that
  // should contain it.
  EXPECT_EQ(place(start + "target { node: 1 } trigger { when { appended { } } } }"), "f:3:37: ");
  EXPECT_EQ(place(start + "target { node: 1 } }"), "f:2:1: ");
}

std::string source_of(const std::filesystem::path& path) {
  std::ifstream file(path);
  return {std::istreambuf_iterator<char>(file), {}};
}

// A scenario can say which rule it expects to be violated, so the parser must know the names of all
// rules.
TEST(ScenarioText, AnExpectationCanNameAnyRuleOfAnyOracle) {
  const std::regex literal("\"([^\"]*)\"");
  std::map<std::string, std::string_view> names;  // by their form in the code
  for (const OracleDescription& oracle : all_oracles()) {
    std::string camel;
    for (char before = ' '; const char c : oracle.name) {
      const bool begins_word = std::isalpha(std::exchange(before, c)) == 0;
      if (std::isalpha(c) != 0) camel += begins_word ? static_cast<char>(std::toupper(c)) : c;
    }
    names[camel] = oracle.name;
    EXPECT_EQ(oracle_named(oracle.name), static_cast<Oracle>(names.size() - 1)) << oracle.name;
  }
  EXPECT_EQ(names.size(), static_cast<size_t>(Oracle::kExpectation)) << "one has no description";
  int clauses = 0;
  for (const auto& entry : std::filesystem::recursive_directory_iterator(source_path("sim"))) {
    if (!entry.is_regular_file()) continue;
    const std::string source = source_of(entry.path());
    // The simulator reports a broken rule by calling violate(check, rule, message). So we can find
    // the names of all rules by searching its source code for these calls.
    const std::regex call("violate\\(\\s*Oracle::k(\\w+),");
    for (std::sregex_iterator one(source.begin(), source.end(), call), end; one != end; ++one) {
      // We have matched the start of a violate() call. Now get the source text that follows,
      // because it contains the name of the violated rule. Stop at the expression that builds
      // the message, or at the semicolon.
      const auto rest = one->suffix().first;
      std::string arguments(rest, std::min(source.end(), rest + 300));
      arguments =
          arguments.substr(0, std::min({arguments.find("fmt::"), arguments.find("mentioning("),
                                        arguments.find("who +"), arguments.find(';')}));
      // One call of violate() may name several rules, as in `x ? "rule a" : "rule b"`. So check
      // every string literal in `arguments`.
      for (std::sregex_iterator word(arguments.begin(), arguments.end(), literal); word != end;
           ++word) {
        ++clauses;
        EXPECT_EQ(spec_error(fmt::format("expect {{ violation: \"{}\" clause: \"{}\" }}",
                                         names.at((*one)[1].str()), (*word)[1].str())),
                  "");
      }
    }
  }
  EXPECT_GE(clauses, 33);
}

TEST(ScenarioText, ARetiredClauseOpensAndIsNotWidenedToItsOracle) {
  const std::string clause = "a port serves none of its clients";
  Scenario scenario;
  ASSERT_EQ(parse_scenario(fmt::format("expect {{ violation: 'service' clause: '{}' }}", clause),
                           "test", scenario),
            "");
  RunSpec spec;
  ASSERT_EQ(make_run_spec(scenario, 1, {}, spec), "");
  EXPECT_EQ(spec.sought_clause, clause);
}

// ---- parameters that a user sets with the option --set

TEST(SetParam, SetsByPath) {
  Params params = calm_params();
  EXPECT_EQ(set_param(params, "network.loss_ppm=1000"), "");
  EXPECT_EQ(set_param(params, "network.fifo=true"), "");
  EXPECT_EQ(set_param(params, "nodes=5"), "");
  EXPECT_EQ(params.network().loss_ppm(), 1000);
  EXPECT_TRUE(params.network().fifo());
  EXPECT_EQ(params.nodes(), 5);
}

TEST(SetParam, NamesWhatDoesNotFit) {
  const ErrorCase cases[] = {
      {"nodes", "the form path=value"},
      {"nodes=", "nodes must be an integer"},
      {"nodes=three", "'three'"},
      {"nodes=3 4", "'3 4'"},
      {"nodes=99", "within 1 .. 9"},
      {"nodes=99999999999999999999", "integer"},
      {"notes=3", "'notes'"},
      {"network=3", "'network'"},
      {"net.loss_ppm=3", "'net'"},
      {"network.fifo=1", "'true' or 'false'"},
      {"network.fifo.x=1", "'network.fifo'"},
      {"=3", "''"},
  };
  for (const ErrorCase& error_case : cases) {
    Params params = calm_params();
    const std::string error = set_param(params, error_case.text);
    EXPECT_NE(error.find(error_case.error_part), std::string::npos)
        << error_case.text << ": " << error;
  }
}

TEST(SetParam, OverridesTheScenariosParameters) {
  Scenario scenario;
  scenario.mutable_params()->set_nodes(5);
  RunSpec spec;
  EXPECT_EQ(make_run_spec(scenario, 1, {"nodes=4", "nodes=2"}, spec), "");
  EXPECT_EQ(spec.params.nodes(), 2);
  EXPECT_NE(make_run_spec(scenario, 1, {"raft.heartbeat_ms=200"}, spec).find("heartbeat"),
            std::string::npos);
}

// ---- checking that the result of a run is what its scenario expects

RunResult run_scenario_text(const std::string& text) {
  Scenario scenario;
  EXPECT_EQ(parse_scenario(text, "test", scenario), "");
  scenario.mutable_params()->set_duration_ms(1000);
  return run_scenario(scenario, 1);
}

void expect_unmet(const std::string& text, const std::string& error_part) {
  const RunResult result = run_scenario_text(text);
  ASSERT_EQ(result.verdict, RunVerdict::kViolation) << text;
  EXPECT_EQ(result.violation->oracle, Oracle::kExpectation);
  EXPECT_NE(result.violation->message.text().find(error_part), std::string::npos)
      << result.violation->message.text();
}

TEST(Expectations, ARunPassesIfItMeetsAllExpectations) {
  const RunResult result = run_scenario_text(
      "expect { seen: 'became_leader' never_seen: 'log_truncated' "
      "leader_within_ms: 900 "
      "leader_among: 1 leader_among: 2 leader_among: 3 committed_min: 1 }");
  EXPECT_EQ(result.verdict, RunVerdict::kOk) << describe_result(result);
}

TEST(Expectations, AnUnmetExpectationIsAViolation) {
  expect_unmet("expect { seen: 'log_truncated' }", "log_truncated");
  expect_unmet("expect { never_seen: 'became_leader' }", "became_leader was reported 1 time,");
  expect_unmet("expect { leader_within_ms: 10 }", "a leader was expected within 10 ms");
  expect_unmet("expect { committed_min: 1000000 }", "at least 1000000 were expected");
  expect_unmet("expect { never_seen: 'disk_full' } expect { seen: 'log_truncated' }",
               "log_truncated");
}

TEST(Expectations, TheFinalValueOfACounterIsChecked) {
  const std::string operations =
      "operation { client: 0 counter: 'a' add: 3 } operation { client: 1 counter: 'a' add: 4 } ";
  const RunResult result = run_scenario_text(operations +
                                             "expect { value { counter: 'a' equals: 7 } "
                                             "value { counter: 'unused' equals: 0 } }");
  EXPECT_EQ(result.verdict, RunVerdict::kOk) << describe_result(result);
  expect_unmet(operations + "expect { value { counter: 'a' equals: 8 } }",
               "counter a is 7 at the end, not 8");
}

TEST(Expectations, AnUnmetLeaderExpectationNamesTheActualLeader) {
  const uint64_t leader = run_scenario_text("").leader_at_safety_end.value();
  const uint64_t other = leader % 3 + 1;
  expect_unmet("expect { leader_among: " + std::to_string(other) + " }",
               "n" + std::to_string(leader) + " led");
}

constexpr const char* kHangs = "params { event_count_max: 1000 } ";

TEST(Expectations, AnExpectedViolationIsOk) {
  const RunResult result = run_scenario_text(std::string(kHangs) + "expect { violation: 'hang' }");
  EXPECT_EQ(result.verdict, RunVerdict::kOk) << describe_result(result);
  EXPECT_FALSE(result.violation.has_value());
}

TEST(Expectations, ARunFailsIfTheExpectedViolationDoesNotOccur) {
  expect_unmet("expect { violation: 'durability' }", "durability reported no violation");
}

TEST(Expectations, AViolationOtherThanTheExpectedOneIsStillReported) {
  const RunResult result =
      run_scenario_text(std::string(kHangs) + "expect { violation: 'durability' }");
  ASSERT_EQ(result.verdict, RunVerdict::kViolation);
  EXPECT_EQ(result.violation->oracle, Oracle::kHang);
}

// ---- tests for saving a random run as a scenario file

TEST(SpelledOut, ARandomRunSavedAsAScenarioReplaysIdentically) {
  for (uint64_t seed = 1; seed <= effort(5); ++seed) {
    RunSpec drawn;
    ASSERT_EQ(make_run_spec(swarm_scenario(), seed, {}, drawn), "");
    Scenario read;
    ASSERT_EQ(parse_scenario(scenario_text(explicit_scenario(drawn)), "spelled", read), "");
    RunSpec spelled;
    ASSERT_EQ(make_run_spec(read, seed, {}, spelled), "");
    EXPECT_EQ(spelled.plan.size(), drawn.plan.size());
    EXPECT_EQ(run(spelled).digest, run(drawn).digest) << "seed " << seed;
  }
}

// ---- These tests save a random run's network faults and client operations, and then replay them

// Converts a random simulation into a script, by running it once and recording its network errors
// and client operations.
RunSpec to_scripted_run(const RunSpec& drawn) {
  RunSpec recording_spec = drawn;
  recording_spec.record = true;
  const RunResult result = run(recording_spec);
  RunSpec spec = drawn;
  auto& network = *spec.params.mutable_network();
  for (const auto set : {&Params::Network::set_heavy_tail_ppm, &Params::Network::set_loss_ppm,
                         &Params::Network::set_duplicate_ppm, &Params::Network::set_replay_ppm,
                         &Params::Network::set_corrupt_ppm, &Params::Network::set_codec_ppm}) {
    (network.*set)(0);
  }
  spec.noise.assign(result.record.noise().begin(), result.record.noise().end());
  spec.operations.assign(result.record.operation().begin(), result.record.operation().end());
  EXPECT_EQ(static_cast<size_t>(result.record.begun_ns_size()), drawn.plan.size());
  return spec;
}

TEST(Recorded, ReplayingRecordedNoiseGivesTheSameRun) {
  size_t compared = 0;
  for (uint64_t seed = 1; seed <= effort(12); ++seed) {
    RunSpec drawn;
    ASSERT_EQ(make_run_spec(swarm_scenario(), seed, {}, drawn), "");
    RunSpec listed = to_scripted_run(drawn);
    compared += listed.noise.size();
    listed.operations.clear();
    EXPECT_EQ(run(listed).digest, run(drawn).digest) << "seed " << seed;
  }
  EXPECT_GT(compared, effort(1000));
}

TEST(Recorded, ReplayingOperationsGivesTheSameRunExceptNearTheEnd) {
  for (uint64_t seed = 1; seed <= effort(6); ++seed) {
    RunSpec drawn;
    // A rest postpones operations in events of its own, which a list of their times does not need.
    ASSERT_EQ(make_run_spec(swarm_scenario(), seed, {"faults.idle=0"}, drawn), "");
    drawn.record = true;
    const RunResult as_drawn = run(drawn);
    RunSpec listed = to_scripted_run(drawn);
    listed.record = true;
    const RunResult as_listed = run(listed);
    EXPECT_EQ(as_listed.record.SerializeAsString(), as_drawn.record.SerializeAsString()) << seed;
    // Compare only the first half of the checkpoints, because the two runs may differ near the end.
    // The original run ends with a few operations that are scheduled but have not started. The
    // replay does not contain these operations.
    ASSERT_GT(as_drawn.checkpoints.size(), 2u);
    const size_t half = as_drawn.checkpoints.size() / 2;
    EXPECT_TRUE(std::equal(as_drawn.checkpoints.begin(),
                           as_drawn.checkpoints.begin() + static_cast<ptrdiff_t>(half),
                           as_listed.checkpoints.begin()))
        << "seed " << seed;
  }
}

// Returns how many operations end at exactly the same simulated time in run `a` as in run `b`.
size_t count_equal_end_times(const RunResult& a, const RunResult& b) {
  std::set<std::pair<uint64_t, int64_t>> ends;
  for (const Operation& operation : a.history) {
    if (operation.return_ns) ends.emplace(operation.client, *operation.return_ns);
  }
  size_t same = 0;
  for (const Operation& operation : b.history) {
    if (operation.return_ns) same += ends.count({operation.client, *operation.return_ns});
  }
  return same;
}

TEST(Recorded, SteadyDelaysLimitTheEffectOfRemovingAnOperation) {
  const auto same_without_the_first = [](const std::string& steady_ms) {
    RunSpec drawn;
    EXPECT_EQ(
        make_run_spec(Scenario(), 1, {"raft.grouping_us=500", "steady_ms=" + steady_ms}, drawn),
        "");
    RunSpec all = to_scripted_run(drawn);
    RunSpec fewer = all;
    fewer.operations.erase(fewer.operations.begin());
    return count_equal_end_times(run(all), run(fewer)) * 100 / all.operations.size();
  };
  EXPECT_GT(same_without_the_first("1"), 40u);  // per cent of all operations
  EXPECT_LT(same_without_the_first("0"), 10u);
}

TEST(Recorded, OneListedLossLosesOneMessage) {
  RunSpec spec;
  ASSERT_EQ(make_run_spec(Scenario(), 1, {"duration_ms=1000"}, spec), "");
  NoiseEvent noise;
  noise.set_from(1);
  noise.set_to(2);
  noise.set_ordinal(3);
  noise.set_effect(NoiseEvent::LOSE);
  spec.noise.push_back(noise);
  spec.record = true;
  const RunResult result = run(spec);
  ASSERT_EQ(result.record.noise_size(), 1);
  // The simulator has recorded which message was lost. It identifies the message by its type and by
  // the time at which it was sent.
  const NoiseEvent& named = result.record.noise(0);
  EXPECT_GT(named.at_us(), 0);
  spec.noise = {named};
  const RunResult again = run(spec);
  ASSERT_EQ(again.record.noise_size(), 1);
  EXPECT_EQ(again.record.noise(0).SerializeAsString(), named.SerializeAsString());
  EXPECT_EQ(again.digest, result.digest);
}

}  // namespace
}  // namespace tally::sim
