// Tests that a simulated fault begins at the right time and hits the right nodes and messages. The
// tests check this by reading the run's trace.
#include <gtest/gtest.h>

#include <cstdio>
#include <cstdlib>
#include <functional>
#include <set>
#include <sstream>
#include <utility>

#include "sim/default_subject.h"
#include "sim/plan/plan.h"
#include "sim/replay/scenario.h"

namespace tally::sim {
namespace {

struct TracedRun {
  RunResult result;
  std::vector<std::string> lines;  // the lines of the trace

  // Returns the first line of the trace that contains all of `parts`, or "" if there is none.
  std::string line_with(const std::vector<std::string>& parts) const {
    for (const std::string& line : lines) {
      bool all = true;
      for (const std::string& part : parts) all &= line.find(part) != std::string::npos;
      if (all) return line;
    }
    return {};
  }
  size_t count_of(const std::string& part) const {
    size_t count = 0;
    for (const std::string& line : lines) count += line.find(part) != std::string::npos ? 1 : 0;
    return count;
  }
};

double ms_of(const std::string& line) { return std::atof(line.c_str()); }

RunSpec spec_of(const std::string& text, uint64_t seed = 1) {
  Scenario scenario;
  EXPECT_EQ(parse_scenario(text, "test", scenario), "");
  if (!scenario.params().has_duration_ms()) scenario.mutable_params()->set_duration_ms(2000);
  RunSpec spec;
  EXPECT_EQ(make_run_spec(scenario, seed, {}, spec), "");
  return spec;
}

TracedRun run_and_trace(const std::string& text, uint64_t seed = 1) {
  RunSpec spec = spec_of(text, seed);
  TracedRun traced;
  spec.trace = [&](const TraceLine& line) { traced.lines.push_back(to_string(line)); };
  traced.result = run(spec);
  EXPECT_NE(traced.result.verdict, RunResult::Verdict::kViolation)
      << traced.result.violation->message.text();
  return traced;
}

std::string kill_fault(const std::string& target, const std::string& trigger) {
  return "fault { kind: KILL target { " + target + " } trigger { " + trigger +
         " } duration_ms: 100 } ";
}

const std::string kMakeN1Leader =
    "fault { kind: CLOCK_JUMP trigger { at_ms: 20 } target { node: 1 } by_ms: 1000 } ";

// ---- when a fault begins

TEST(Trigger, WaitsForANote) {
  const TracedRun traced =
      run_and_trace(kill_fault("role: SUBJECT", "when { note { name: 'became_leader' } }"));
  const std::string elected = traced.line_with({"elected leader"});
  const std::string fault = traced.line_with({"fault 1: kill n"});
  EXPECT_EQ(ms_of(fault), ms_of(elected));
  // Get the name of the new leader, such as "n2", and check that the fault has killed this node.
  const std::string who = elected.substr(elected.find('n'), 2);
  EXPECT_NE(fault.find("kill " + who), std::string::npos) << elected << "\n" << fault;
}

TEST(Trigger, CountsOnlyTheNotesOfTheGivenNode) {
  const TracedRun traced =
      run_and_trace(kMakeN1Leader +
                    kill_fault("node: 1", "when { note { name: 'committed' node: 3 count: 5 } }"));
  const std::string fault = traced.line_with({"fault 2: kill n1"});
  size_t before = 0;
  for (const std::string& line : traced.lines) {
    if (line == fault) break;
    const bool of_n3 = line.find("ms  n3 ") != std::string::npos;
    before += of_n3 && line.find("committed up to") != std::string::npos ? 1 : 0;
  }
  EXPECT_EQ(before, 5u);
}

TEST(Trigger, IgnoresNotesBeforeFromMs) {
  const TracedRun traced =
      run_and_trace(kMakeN1Leader + kill_fault("node: 2", "when { committed: 5 } from_ms: 800") +
                    kill_fault("node: 3",
                               "when { note { name: 'committed' node: 1 count: 2 } } "
                               "from_ms: 1000"));
  EXPECT_NEAR(ms_of(traced.line_with({"fault 2: kill"})), 800, 20);
  const std::string fault = traced.line_with({"fault 3: kill"});
  ASSERT_FALSE(fault.empty());
  size_t before = 0;
  for (const std::string& line : traced.lines) {
    if (line == fault) break;
    const bool counts = line.find("ms  n1 ") != std::string::npos && ms_of(line) >= 1000;
    before += counts && line.find("committed up to") != std::string::npos ? 1 : 0;
  }
  EXPECT_EQ(before, 2u);
}

TEST(Trigger, WaitsForAnEntryThatIsAppendedAndNotCommitted) {
  const TracedRun traced = run_and_trace(
      kMakeN1Leader + kill_fault("role: SUBJECT", "when { appended { index: 20 node: 2 } }"));
  const std::string fault = traced.line_with({"fault 2: kill n2"});
  ASSERT_FALSE(fault.empty());
  std::string before;
  for (const std::string& line : traced.lines) {
    if (line == fault) break;
    if (line.find(" 20 from n1") != std::string::npos) before = line;
    EXPECT_EQ(line.find("committed up to 20"), std::string::npos) << line;
  }
  EXPECT_NE(before.find("ms  n2 "), std::string::npos) << before;
}

TEST(Trigger, AfterMsDelaysTheFault) {
  const TracedRun traced =
      run_and_trace(kill_fault("node: 2", "when { committed: 20 } after_ms: 30") +
                    kill_fault("node: 2", "when { committed: 20 }"));
  EXPECT_NEAR(
      ms_of(traced.line_with({"fault 1: kill"})) - ms_of(traced.line_with({"fault 2: kill"})), 30,
      0.01);
}

TEST(Trigger, FiresOnce) {
  const TracedRun traced =
      run_and_trace("params { duration_ms: 4000 } " +
                    kill_fault("role: LEADER", "when { note { name: 'became_leader' } }"));
  EXPECT_GT(traced.count_of("elected leader"), 1u);
  EXPECT_EQ(traced.result.faults_fired[KILL], 1u);
}

TEST(Trigger, AFaultThatNeverFiresIsCountedAsIdleAndTraced) {
  const TracedRun traced =
      run_and_trace(kill_fault("node: 1", "at_ms: 900") +
                    kill_fault("node: 1", "when { committed: 5 } deadline_ms: 1") +
                    kill_fault("node: 1", "when { note { name: 'snapshot_installed' } }"));
  EXPECT_EQ(traced.result.faults_without_effect, 2u);
  EXPECT_EQ(traced.result.faults_fired[KILL], 1u);
  EXPECT_FALSE(
      traced.line_with({"fault 2: kill n1", "never triggered", "entry 5", "deadline"}).empty());
  EXPECT_FALSE(
      traced.line_with({"fault 3: kill n1", "never triggered", "snapshot_installed"}).empty());
}

TEST(Trigger, AFaultRepeatsWithTheGivenCountAndInterval) {
  const TracedRun traced = run_and_trace(
      "fault { kind: KILL target { node: 2 } trigger { at_ms: 500 } duration_ms: 10 times: 3 "
      "every_ms: 100 } "
      "fault { kind: KILL target { node: 3 } trigger { when { leader_elected: true } } "
      "duration_ms: 10 times: 2 every_ms: 50 }");
  EXPECT_EQ(traced.result.faults_fired[KILL], 5u);
  EXPECT_EQ(ms_of(traced.line_with({"fault 3: kill n2"})), 700);
  EXPECT_NEAR(
      ms_of(traced.line_with({"fault 5: kill n3"})) - ms_of(traced.line_with({"fault 4: kill"})),
      50, 0.01);
}

// ---- which nodes a fault affects

std::string partition_scenario(const std::string& target) {
  return "params { nodes: 5 } " + kMakeN1Leader + "fault { kind: PARTITION target { " + target +
         " } trigger { at_ms: 900 } duration_ms: 100 }";
}

TEST(Role, MajorityMinorityAndFollowerSelectTheRightNodes) {
  EXPECT_FALSE(run_and_trace(partition_scenario("role: LEADER_MAJORITY"))
                   .line_with({"quorum", "(n1, n2, n3)"})
                   .empty());
  EXPECT_FALSE(run_and_trace(partition_scenario("role: LEADER_MINORITY"))
                   .line_with({"minority", "(n1, n2)"})
                   .empty());
  EXPECT_FALSE(run_and_trace(partition_scenario("role: FOLLOWER"))
                   .line_with({"a follower", "(n2)"})
                   .empty());
  const TracedRun two_sides = run_and_trace(
      kMakeN1Leader +
      "fault { kind: MESSAGES trigger { at_ms: 900 } peer { role: LEADER } effect: LOSE count: 1 } "
      "fault { kind: PARTITION trigger { at_ms: 900 } target { role: LEADER } "
      "peer { role: FOLLOWER } duration_ms: 100 }");
  EXPECT_FALSE(two_sides.line_with({"from any node", " (the leader = n1)"}).empty());
  EXPECT_FALSE(two_sides.line_with({" (the leader = n1; a follower = n2)"}).empty());
}

TEST(Role, RandomFollowersAreDrawnBeforeTheRun) {
  std::set<int64_t> picks;
  for (uint64_t seed = 1; seed <= 20; ++seed) {
    const RunSpec spec = spec_of(partition_scenario("role: RANDOM_FOLLOWER"), seed);
    ASSERT_TRUE(spec.plan[1].target(0).has_pick());
    picks.insert(spec.plan[1].target(0).pick());
    EXPECT_EQ(spec_of(scenario_text(explicit_scenario(spec)), 77).plan[1].target(0).pick(),
              spec.plan[1].target(0).pick());
  }
  EXPECT_EQ(picks, (std::set<int64_t>{0, 1, 2, 3}));
  EXPECT_FALSE(run_and_trace(partition_scenario("role: RANDOM_FOLLOWER pick: 2"))
                   .line_with({"(n4)"})
                   .empty());
  EXPECT_FALSE(run_and_trace(partition_scenario("role: RANDOM_FOLLOWER pick: 6"))
                   .line_with({"(n4)"})
                   .empty());
}

// ---- faults of single messages

std::string message_fault(const std::string& fields) {
  return kMakeN1Leader + "fault { kind: MESSAGES trigger { at_ms: 0 } " + fields + " } ";
}

TEST(Messages, AFaultDropsTheNextMessagesOfOneTypeOnOneLink) {
  const TracedRun traced = run_and_trace(
      message_fault("message: APPEND effect: LOSE count: 2 target { node: 1 } peer { node: 3 }"));
  EXPECT_EQ(traced.count_of("fault 2 affects a message of type APPEND from n1 to n3"), 2u);
  EXPECT_EQ(traced.count_of("affects a message"), 2u);
  EXPECT_EQ(traced.result.faults_fired[MESSAGES], 1u);
  EXPECT_GT(traced.result.notes[static_cast<size_t>(NoteKind::append_refused_log_short)], 0u);
}

TEST(Messages, WithoutVoteRepliesNobodyLeadsUntilTheFaultEnds) {
  const TracedRun traced =
      run_and_trace("params { duration_ms: 3000 } " +
                    message_fault("message: VOTE_REPLY effect: LOSE duration_ms: 1500"));
  EXPECT_GT(traced.count_of("affects a message of type VOTE_REPLY"), 1u);
  EXPECT_GT(ms_of(traced.line_with({"elected leader"})), 1500);
}

TEST(Messages, ADelayFaultDelaysAMessageByTheGivenTime) {
  const TracedRun traced = run_and_trace(
      "params { network { latency_us_min: 1000 latency_us_max: 1000 } } " +
      message_fault("message: PRE_VOTE_REQUEST effect: DELAY by_ms: 30 count: 1 peer { node: 2 }"));
  const double sent =
      ms_of(traced.line_with({"affects a message of type PRE_VOTE_REQUEST from n1 to n2"}));
  EXPECT_NEAR(ms_of(traced.line_with({"ms  n2", "pre-vote for n1"})), sent + 31, 0.01);
}

TEST(Messages, ADuplicateFaultDeliversAMessageAgain) {
  const TracedRun traced = run_and_trace(
      "params { network { latency_us_min: 1000 latency_us_max: 1000 } } " +
      message_fault("message: VOTE_REQUEST effect: DUPLICATE by_ms: 1 count: 1 peer { node: 2 }"));
  const double first = ms_of(traced.line_with({"ms  n2", "vote for n1 granted in term"}));
  EXPECT_NEAR(ms_of(traced.line_with({"ms  n2", "vote for n1", "repeated"})), first + 1, 0.01);
}

TEST(Messages, AFaultThatMatchesNoMessageIsCountedAsIdle) {
  const TracedRun traced = run_and_trace(message_fault("message: SNAPSHOT_PIECE effect: LOSE"));
  EXPECT_EQ(traced.result.faults_fired[MESSAGES], 0u);
  EXPECT_EQ(traced.result.faults_without_effect, 1u);
}

// ---- faults that act at the same time

TEST(Faults, PairsOfOverlappingFaultsAreRecorded) {
  const TracedRun traced = run_and_trace(
      "fault { kind: CRASH target { node: 1 } trigger { at_ms: 300 } duration_ms: 200 } "
      "fault { kind: PAUSE target { node: 2 } trigger { at_ms: 400 } duration_ms: 200 } "
      "fault { kind: CLOCK_JUMP target { node: 3 } trigger { at_ms: 450 } by_ms: 1 } "
      "fault { kind: SLOW_DISK target { node: 3 } trigger { at_ms: 700 } duration_ms: 100 factor: "
      "2 "
      "}");
  EXPECT_EQ(traced.result.faults_coincided,
            (std::set<std::pair<FaultKind, FaultKind>>{
                {CRASH, PAUSE}, {CRASH, CLOCK_JUMP}, {PAUSE, CLOCK_JUMP}}));
}

// ---- messages that a node handles together

TEST(Trace, MessagesHandledInOneStepShareOneLine) {
  const TracedRun traced =
      run_and_trace("params { raft { grouping_us: 20000 } workload { clients: 8 } }");
  EXPECT_FALSE(traced.line_with({" + ", "->"}).empty());
  EXPECT_EQ(traced.count_of("wakes up"), 0u);
}

}  // namespace
}  // namespace tally::sim
