// Tests for Story, which explains why a simulated run failed. It must list all events that led to
// the failure, and omit unrelated events on other nodes.
#include "sim/world/story.h"

#include <fmt/format.h>
#include <gtest/gtest.h>
#include <unistd.h>

#include <algorithm>
#include <map>

#include "core/check.h"
#include "sim/checker/checker.h"
#include "sim/default_subject.h"
#include "sim/explain/explain.h"
#include "sim/raft/sim_clients.h"
#include "sim/replay/scenario.h"
#include "sim/report/report.h"
#include "sim/workload/counters.h"
#include "tests/sim/trace_lines.h"

namespace tally::sim {
namespace {

Event event(EventKind kind, uint32_t who, int64_t at_ms) {
  return Event{VirtualTime(std::chrono::milliseconds(at_ms)), 0, kind, who, 0};
}

std::vector<std::string> texts(const std::vector<TraceLine>& lines) {
  std::vector<std::string> all;
  for (const TraceLine& line : lines) all.push_back(line.text());
  return all;
}

using Texts = std::vector<std::string>;

TEST(Story, LinesLeadingToAnEventIncludeOnlyItsCauses) {
  Story story(3, 1);
  // Event 1: a timer of n1.
  story.begin_event(event(EventKind::kTimer, 0, 1), 0);
  story.add_line({{}, Who::node(1), "n1 sends"});
  // Event 2: a timer fires on node n2. This event is unrelated to all the others.
  story.begin_event(event(EventKind::kTimer, 1, 2), 0);
  story.add_line({{}, Who::node(2), "n2 alone"});
  // Event 3: a message that was sent in event 1 arrives at n3.
  story.begin_event(event(EventKind::kDeliver, 2, 3), 1);
  story.add_line({{}, Who::node(3), "n3 receives"});
  // Event 4: a later timer of n3.
  story.begin_event(event(EventKind::kTimer, 2, 4), 0);
  story.add_line({{}, Who::node(3), "n3 goes on"});
  EXPECT_EQ(texts(story.lines_with(story.leads_to({4}))),
            (Texts{"n1 sends", "n3 receives", "n3 goes on"}));
  EXPECT_EQ(texts(story.lines_with(story.leads_to({3}))), (Texts{"n1 sends", "n3 receives"}));
  EXPECT_EQ(texts(story.lines_with(story.leads_to({2}))), (Texts{"n2 alone"}));
  EXPECT_EQ(texts(story.lines_with(story.leads_to({}))), Texts{});
  EXPECT_EQ(texts(story.lines_with(story.leads_to({99}))), Texts{});
}

TEST(Story, AFaultIsACauseOnlyForTheNodesItTargets) {
  Story story(2, 0);
  story.begin_event(event(EventKind::kFault, 0, 1), 0);
  story.mark_host_affected(1);
  story.add_line({{}, {Who::kFault}, "crash n2"});
  story.begin_event(event(EventKind::kTimer, 0, 2), 0);
  story.begin_event(event(EventKind::kTimer, 1, 3), 0);
  EXPECT_EQ(texts(story.lines_with(story.leads_to({2}))), Texts{});
  EXPECT_EQ(texts(story.lines_with(story.leads_to({3}))), (Texts{"crash n2"}));
}

TEST(Explain, ShowsEventsAndViolationWithoutChangingTheRun) {
  Scenario scenario;
  ASSERT_EQ(parse_scenario("params { event_count_max: 1500 } fault { kind: CRASH trigger { at_ms: "
                           "400 } target { role: LEADER } duration_ms: 200 }",
                           "test", scenario),
            "");
  RunSpec spec;
  ASSERT_EQ(make_run_spec(scenario, 1, {}, spec), "");
  const RunResult plain = run(spec);
  spec.explain = true;
  World world(spec);
  const RunResult result = world.run();
  EXPECT_EQ(result.digest, plain.digest);
  ASSERT_TRUE(result.violation.has_value());
  const std::string text = unwrapped_story(explain_text(spec, result, world.story(), 10));
  for (const char* told :
       {"elected leader", "fault 1:  the leader loses power for 200 ms", "lines in between",
        "events (hang)", "rule: a run ends within", "  the run has not ended after 1500 events"}) {
    EXPECT_NE(text.find(told), std::string::npos) << told << "\n" << text;
  }
  EXPECT_EQ(explain_text(spec, result, world.story(), 0).find("in between"), std::string::npos);
  const std::string brief = short_story_text(spec, result, world.story());
  EXPECT_NE(brief.find("the leader loses power"), std::string::npos) << brief;
  EXPECT_EQ(brief.find("FAIL"), std::string::npos) << brief;
}

TEST(Story, AShortenedExplanationKeepsTheLatestFaults) {
  RunSpec spec;
  Scenario scenario;
  ASSERT_EQ(parse_scenario("params { duration_ms: 60000 event_count_max: 4000 workload { clients: "
                           "1 } } fault { kind: CLOCK_JUMP target { node: 1 } by_ms: 1 trigger { "
                           "at_ms: 300 } times: 50 every_ms: 5 }",
                           "test", scenario),
            "");
  ASSERT_EQ(make_run_spec(scenario, 1, {}, spec), "");
  spec.explain = true;
  World world(spec);
  RunResult result = world.run();
  ASSERT_TRUE(result.violation.has_value());
  // Pretend that the run has failed for another reason than a hang. explain_text() lists the causes
  // of a failure, but for a hang it would describe only the end of the run.
  result.violation->oracle = Oracle::kDurability;
  const std::string text = unwrapped_story(explain_text(spec, result, world.story(), 10));
  EXPECT_LE(std::count(text.begin(), text.end(), '\n'), 40) << text;
  EXPECT_NE(text.find("fault 50: "), std::string::npos) << text;
  EXPECT_EQ(text.find("fault 1: "), std::string::npos) << text;
  const std::string all = explain_text(spec, result, world.story(), 0);
  EXPECT_NE(all.find("fault 1: "), std::string::npos);
  const size_t line_count = outline_of(spec.subject, result, world.story(), 0).lines.size();
  // Allow one line fewer than the full trace has, so that the oldest line falls outside the limit.
  // The text must still be complete: the oldest line is important, and explain_text() keeps
  // important lines despite the limit.
  const std::string nearly_all = explain_text(spec, result, world.story(), line_count - 1);
  // The note "... N lines in between" stands for omitted lines, so it must not appear in a complete
  // text.
  EXPECT_EQ(nearly_all.find("lines in between"), std::string::npos) << nearly_all;
}

// ---- the explanation of each kind of failure

RunSpec spec_with_explain(const std::string& text) {
  Scenario scenario;
  EXPECT_EQ(parse_scenario(text, "test", scenario), "");
  RunSpec spec;
  const auto seed = static_cast<uint64_t>(scenario.seed());
  EXPECT_EQ(make_run_spec(scenario, seed, {}, spec), "");
  spec.explain = true;
  return spec;
}

std::string explain_with_violation(const RunSpec& spec, Violation violation) {
  World world(spec);
  RunResult result = world.run();
  violation.event = result.event_count;
  result.violation = violation;
  return unwrapped_story(explain_text(spec, result, world.story(), 60));
}

void expect_contains_all(const std::string& text, const std::vector<std::string>& parts) {
  for (const std::string& part : parts) {
    EXPECT_NE(text.find(part), std::string::npos) << part << "\n" << text;
  }
}

TEST(Explain, ShowsTheFailedCallOfADisk) {
  const RunSpec spec = spec_with_explain(
      "params { duration_ms: 3000 } "
      "fault { kind: SYNC_FAILS target { node: 2 } trigger { at_ms: 1000 } duration_ms: 500 }");
  expect_contains_all(
      explain_with_violation(spec, {.oracle = Oracle::kDurability, .clause = "", .message = ""}),
      {"n2        a call to its disk fails"});
}

TEST(Explain, FoldsRoutineThatDiffersOnlyInNumbers) {
  const RunSpec spec =
      spec_with_explain("params { nodes: 1 duration_ms: 3000 workload { clients: 1 } }");
  const std::string text =
      explain_with_violation(spec, {.oracle = Oracle::kDurability, .clause = "", .message = ""});
  expect_contains_all(text, {"proposes entry 3 (+", "like it until"});
}

std::map<MessageFate, int> fates_in(const Story& story) {
  std::map<MessageFate, int> counts;
  for (const Story::Message& message : story.messages()) {
    ++counts[message.fate];
    EXPECT_LE(message.sent_at, message.at);
  }
  return counts;
}

TEST(Story, RecordsLostCorruptedAndDuplicatedMessages) {
  RunSpec spec = spec_with_explain(
      "seed: 1 params { duration_ms: 1000 workload { clients: 1 } network { loss_ppm: 50000 "
      "duplicate_ppm: 100000 codec_ppm: 1000000 corrupt_ppm: 50000 } }");
  spec.record = true;
  World world(spec);
  const RunResult result = world.run();
  std::map<NoiseEvent::Effect, int> noise;
  for (const NoiseEvent& event : result.record.noise()) ++noise[event.effect()];
  std::map<MessageFate, int> fates = fates_in(world.story());
  EXPECT_GT(fates[MessageFate::kLost], 0);
  EXPECT_GT(fates[MessageFate::kCorrupted], 0);
  EXPECT_GT(fates[MessageFate::kDuplicate], 0);
  EXPECT_EQ(fates[MessageFate::kLost], noise[NoiseEvent::LOSE]);
  EXPECT_EQ(fates[MessageFate::kCorrupted], noise[NoiseEvent::CORRUPT]);
  // A duplicate is not always delivered: its link may be cut, or the run may end first. So fewer
  // duplicates may arrive than the network has created.
  EXPECT_LE(fates[MessageFate::kDuplicate], noise[NoiseEvent::DUPLICATE]);
}

TEST(Story, KnowsWhatFaultsDidToMessages) {
  const RunSpec spec = spec_with_explain(
      "seed: 1 params { duration_ms: 1000 workload { clients: 1 } } "
      "fault { trigger { at_ms: 500 } kind: CRASH target { role: FOLLOWER } duration_ms: 100 } "
      "fault { trigger { at_ms: 700 } kind: PARTITION target { role: LEADER } duration_ms: 100 }");
  World world(spec);
  world.run();
  std::map<MessageFate, int> fates = fates_in(world.story());
  EXPECT_GT(fates[MessageFate::kNodeDown], 0);
  EXPECT_GT(fates[MessageFate::kCut], 0);
  ASSERT_EQ(world.story().faults().size(), 2u);
  EXPECT_EQ(world.story().faults()[1].begin, VirtualTime(ms(700)));
  EXPECT_EQ(world.story().faults()[1].end, VirtualTime(ms(800)));
}

TEST(Story, KnowsTheStatesOfAllNodes) {
  const RunSpec spec =
      spec_with_explain("seed: 1 params { duration_ms: 1000 workload { clients: 1 } }");
  World world(spec);
  world.run();
  std::map<uint32_t, Story::NodeState> latest;
  int leader_count = 0;
  for (const Story::NodeState& state : world.story().node_states()) {
    const Story::NodeState& before = latest[state.host];
    EXPECT_LT(before.event, state.event);
    EXPECT_LE(before.term, state.term);
    EXPECT_LE(state.applied_index, state.commit_index);
    if (state.role == NodeRole::kLeader) {
      ++leader_count;
      EXPECT_EQ(state.leader, NodeId(state.host + 1));
    }
    latest[state.host] = state;
  }
  EXPECT_EQ(latest.size(), 3u);
  EXPECT_GT(leader_count, 0);
}

TEST(Story, KnowsTheLogsOfAllNodes) {
  const RunSpec spec =
      spec_with_explain("seed: 1 params { duration_ms: 1000 workload { clients: 1 } }");
  World world(spec);
  world.run();
  // No node fails in this run, so all nodes must have the same log. Only the newest entries may be
  // missing on some nodes, because the run ended before they arrived.
  std::map<uint32_t, Texts> logs;
  for (const Story::LogEntry& entry : world.story().log_entries()) {
    Texts& log = logs[entry.host];
    EXPECT_EQ(entry.index, LogIndex(log.size() + 1));
    log.push_back(entry.text);
  }
  ASSERT_EQ(logs.size(), 3u);
  const size_t common = std::min({logs[0].size(), logs[1].size(), logs[2].size()});
  ASSERT_GT(common, 3u);
  for (auto& [host, log] : logs) log.resize(common);
  EXPECT_EQ(logs[0], logs[1]);
  EXPECT_EQ(logs[0], logs[2]);
  EXPECT_EQ(logs[0][0], "first entry of a new leader");
  EXPECT_EQ(logs[0][1], "open a session");
  EXPECT_EQ(logs[0][2].substr(0, 10), "increment ");
}

TEST(Story, RecordsRequestsToAStateMachineOtherThanCounters) {
  const RunSpec spec =
      spec_with_explain("seed: 1 params { duration_ms: 1000 workload { clients: 1 map: true } }");
  World world(spec);
  const RunResult result = world.run();
  uint64_t ok_count = 0;
  int64_t latest_ns = 0;
  for (const Story::Request& request : world.story().requests()) {
    EXPECT_GE(request.begin_ns, latest_ns);
    latest_ns = request.begin_ns;
    if (request.status != Operation::Status::kOk) continue;
    ++ok_count;
    EXPECT_NE(request.text, "");
    EXPECT_NE(request.answer, "");
  }
  EXPECT_GT(ok_count, 0u);
  EXPECT_GE(ok_count, result.ops.ok);  // reads by the local clients of nodes are not counted there
  const std::string page = report_html(world, result, "a run", "a command");
  // To save space, the HTML report stores "client 1's command", "client 2's command" and so on as
  // one shared template, with \u0001 in place of the number. Check that this template is there.
  EXPECT_NE(page.find("client \\u0001's command"), std::string::npos);
}

TEST(Report, HtmlTagsInTheTitleAndCommandAreEscaped) {
  const RunSpec spec =
      spec_with_explain("seed: 1 params { duration_ms: 300 workload { clients: 0 } }");
  World world(spec);
  const RunResult result = world.run();
  const std::string page = report_html(world, result, "</title><script>a", "</script><script>b");
  EXPECT_EQ(page.find("<script>a"), std::string::npos);
  EXPECT_EQ(page.find("<script>b"), std::string::npos);
  EXPECT_NE(page.find("\\u003c/script>\\u003cscript>b"), std::string::npos);
}

TEST(Report, OnlyTheDebuggerPageMayConnectToAServer) {
  const RunSpec spec =
      spec_with_explain("seed: 1 params { duration_ms: 300 workload { clients: 0 } }");
  World world(spec);
  const RunResult result = world.run();
  const std::string page = report_html(world, result, "a run", "a command");
  const std::string served = report_html(world, result, "a run", "a command", "{}");
  EXPECT_EQ(page.find("connect-src"), std::string::npos);
  EXPECT_NE(served.find("; connect-src 'self'\">"), std::string::npos);
}

World* checked_world = nullptr;

TEST(Explain, EndsWithTheStepInWhichACheckFailed) {
  RunSpec spec = spec_with_explain("seed: 1 params { duration_ms: 1000 }");
  // Make a CHECK fail by using an invalid parameter. It is set directly, because a scenario with
  // this value would be rejected.
  spec.params.mutable_raft()->set_append_entries(0);
  const auto explain_failure = [](const std::string& message) {
    const RunResult result = checked_world->result_of_failed_check(message);
    fmt::print(stderr, "{}", explain_text(RunSpec(), result, checked_world->story(), 0));
    _exit(1);
  };
  EXPECT_EXIT(
      {
        World world(spec);
        checked_world = &world;
        set_check_handler(explain_failure);
        world.run();
      },
      testing::ExitedWithCode(1), "n1 +starts -> CHECK.* failed");
}

TEST(Explain, FindsTheTimeAtWhichAViolationBecomesVisible) {
  const RunSpec spec =
      spec_with_explain("seed: 1 params { duration_ms: 1000 workload { clients: 1 } }");
  World world(spec);
  RunResult result = world.run();
  const auto seen_at = [&](const Violation& violation) {
    result.violation = violation;
    return violation_ns(result, world.story());
  };
  EXPECT_EQ(seen_at({Oracle::kDurability, "", "", 0}), result.sim_time.count());
  // Make up a violation that involves two client requests. The first is sent at 10 ns and answered
  // at 30 ns. The second is sent at 20 ns and never answered. The violation becomes visible with
  // the last answer, so seen_at() must return 30.
  EXPECT_EQ(seen_at({Oracle::kWitness, "", "", 0, {}, {{0, 10, 30, ""}, {0, 20, {}, ""}}}), 30);
  // If the simulator finds a wrong log entry, it must report the time at which this entry was first
  // committed. Look up that time for entry 1 in the run's trace.
  const std::vector<TraceLine> lines(world.story().lines().begin(), world.story().lines().end());
  const auto commit = std::find_if(lines.begin(), lines.end(), [](const TraceLine& line) {
    return line.text().find("committed up to 1") != std::string::npos;
  });
  ASSERT_NE(commit, lines.end());
  EXPECT_EQ(seen_at({Oracle::kWitness, "", "", 0, {}, {}, LogIndex(1)}),
            commit->at.time_since_epoch().count());
}

TEST(Explain, ALivenessFailureIsShownWithRepeatedLinesCollapsed) {
  RunSpec spec = spec_with_explain("seed: 1 params { duration_ms: 300 workload { clients: 0 } }");
  // Messages take three seconds, so many elections fail, and then every request times out.
  spec.params.mutable_network()->set_latency_us_min(3'000'000);
  spec.params.mutable_network()->set_latency_us_max(3'000'000);
  World world(spec);
  const RunResult result = world.run();
  ASSERT_TRUE(result.violation.has_value());
  EXPECT_EQ(result.violation->oracle, Oracle::kLiveness);
  const std::string text = unwrapped_story(explain_text(spec, result, world.story(), 200));
  expect_contains_all(text, {"healing: all faults are over", "asks for pre-votes for term 1",
                             "pre-vote for n", "like it until"});
  EXPECT_EQ(text.find("lines in between"), std::string::npos) << "few enough lines\n" << text;
  EXPECT_NE(explain_text(spec, result, world.story(), 20).find("lines in between"),
            std::string::npos);
}

// A scenario in which node 2 forwards an increment to the leader, and the leader's answer is lost.
// Node 2 keeps waiting for the answer until the run ends.
constexpr const char* kLostAnswer =
    "seed: 700192 params { duration_ms: 1000 workload { clients: 1 } steady_ms: 1 "
    "raft { request_timeout_ms: 10000 } } "
    "noise { from: 3 to: 2 ordinal: 1 effect: LOSE at_us: 500000 message: FORWARDED_ANSWER } "
    "operation { client: 0 at_us: 400000 counter: 'c0' add: 100 } "
    "operation { client: 0 at_us: 450000 counter: 'c1' add: 1 } "
    "operation { client: 0 at_us: 500000 counter: 'c0' add: 10 } ";

TEST(Explain, FollowsARequestThroughLossAndRetry) {
  const std::string text = explain_with_violation(
      spec_with_explain(kLostAnswer), {Oracle::kExactlyOnce, "a clause", "a message", 0, {0, 2}});
  // The explanation must show what happened to both requests involved in the failure: the increment
  // by 100 and the increment by 10.
  expect_contains_all(
      text,
      {"asks n2: increment c0 by 100 (session 2, sequence 1)",
       "from n2: increment c0 by 100 (session 2, sequence 1) -> proposes entry 3",
       "answers n2: 100", "for 'increment c0 by 100 (session 2, sequence 1)",
       "asks n2: increment c0 by 10 (session 2, sequence 3)", "lost on the way to n2: answer: 110",
       "asks n3 again: increment c0 by 10 (session 2, sequence 3)",
       "retry answered from its session", "answer: 110 for 'increment c0 by 10 ("});
  EXPECT_EQ(text.find("increment c1"), std::string::npos) << text;
  EXPECT_EQ(text.find("increment liveness"), std::string::npos) << text;
}

TEST(Explain, ShowsAReadsAnswerAndTheLogIndexItWasReadAt) {
  const RunSpec spec = spec_with_explain(
      "seed: 1 params { duration_ms: 1000 workload { clients: 1 } } "
      "operation { client: 0 at_us: 500000 counter: 'c0' add: 1 } "
      "operation { client: 0 at_us: 600000 counter: 'c0' get: true } "
      "fault { trigger { at_ms: 550 } kind: CLOCK_JUMP target { node: 1 } by_ms: 1 }");
  const std::string text =
      explain_with_violation(spec, {Oracle::kLinearizability, "a clause", "a message", 0, {0, 1}});
  expect_contains_all(text, {"asks n", ": increment c0 by 1 (session 2, sequence 1)", "fault 1",
                             ": get c0", "from its state after entry 3", "answer: 1 for 'get c0'"});
}

TEST(Explain, DescribesOperationsInWordsNotBySequenceNumber) {
  History history(2);
  history[0].client = 1;
  history[0].sequence = 1;
  history[0].kind = Operation::Kind::kGet;
  history[0].counter = "c0";
  history[0].invoke_ns = 885'000'000;
  history[0].return_ns = 902'033'160;
  history[1] = history[0];
  history[1].client = 1 + kLanesPerClient;
  history[1].kind = Operation::Kind::kAdd;
  history[1].delta = history[1].value = 1;
  history[1].upper = 50;
  history[1].invoke_ns = 502'528'470;
  history[1].return_ns = 505'923'557;
  const CheckResult checked = check_history(history, CheckOptions{});
  ASSERT_EQ(checked.verdict, CheckResult::Verdict::kViolation);
  const std::string text = spell_out_operations(checked, history).text();
  expect_contains_all(text,
                      {"client 0's read of c0 (answered 0, 885.000 to 902.033 ms)",
                       "client 1's increment of c0 by 1, not above 50 (answered 1, 502.528 to "});
  EXPECT_EQ(text.find("seq"), std::string::npos) << text;
}

}  // namespace
}  // namespace tally::sim
