// Tests the chronicle of a run, and the lanes, events and times that are made from it.
#include <fmt/format.h>
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <algorithm>
#include <string>
#include <utility>
#include <vector>

#include "sim/default_subject.h"
#include "sim/explain/event_list.h"
#include "sim/explain/lanes.h"
#include "sim/explain/service.h"
#include "sim/plan/plan.h"
#include "sim/replay/scenario.h"
#include "sim/workload/service_time.h"

namespace tally::sim {
namespace {

using ::testing::ElementsAre;
using ::testing::HasSubstr;
using ::testing::Not;

RunSpec chronicled(const std::string& text, uint64_t seed = 1) {
  Scenario scenario;
  EXPECT_EQ(parse_scenario(text, "test", scenario), "");
  RunSpec spec;
  EXPECT_EQ(make_run_spec(default_subject(), scenario, seed, {}, spec), "");
  spec.keeps_chronicle = true;
  return spec;
}

VirtualTime at_ms(int64_t count) { return VirtualTime(ms(count)); }

TEST(Chronicle, ChangesNoRun) {
  for (uint64_t seed = 3; seed <= 9; ++seed) {
    RunSpec spec = chronicled("swarm: true", seed);
    const uint64_t digest = run(spec).digest;
    spec.keeps_chronicle = false;
    EXPECT_EQ(run(spec).digest, digest) << seed;
  }
}

// Returns for each node whether `fault` has cut it off.
std::vector<bool> who_is_cut_off(int nodes, const std::string& fault) {
  World world(chronicled(fmt::format(
      "params {{ nodes: {} duration_ms: 2000 }} fault {{ trigger {{ at_ms: 1000 }} {} }}", nodes,
      fault)));
  world.run();
  std::vector<bool> all;
  for (const Chronicle::Lane& lane : world.chronicle().lanes) {
    all.push_back(std::ranges::any_of(lane.spans, [](const Chronicle::Span& span) {
      return span.standing == Standing::kCutOff || span.standing == Standing::kCutOffLeader;
    }));
  }
  return all;
}

TEST(Chronicle, ANodeIsCutOffIfItCannotReachAMajority) {
  const std::string two = "kind: PARTITION target { node: 1 } target { node: 2 }";
  EXPECT_THAT(who_is_cut_off(5, two), ElementsAre(true, true, false, false, false));
  EXPECT_THAT(who_is_cut_off(4, two), ElementsAre(true, true, true, true));
  EXPECT_THAT(who_is_cut_off(3, "kind: ONE_WAY target { node: 3 }"),
              ElementsAre(false, false, true));
  EXPECT_THAT(who_is_cut_off(3, "kind: PARTITION target { node: 1 } peer { node: 2 }"),
              ElementsAre(false, false, false));
}

TEST(Chronicle, ATailIsAloneOnlyIfNoFollowerHasGotIt) {
  const auto tails_with = [](const std::string& fault) {
    World world(chronicled(
        "params { duration_ms: 2000 workload { clients: 1 } } "
        "operation { at_us: 500000 request: 'add hits 1' } "
        "operation { at_us: 1000000 request: 'add hits 10' } "
        "fault { trigger { when { uncommitted_tail: 1 } from_ms: 1000 } duration_ms: 500 " +
        fault + " }"));
    world.run();
    return world.chronicle().tails;
  };
  const auto lost = tails_with("kind: ISOLATE_LEADER");
  ASSERT_EQ(lost.size(), 1U);
  EXPECT_TRUE(lost[0].is_alone);
  EXPECT_THAT(lost[0].text, HasSubstr("hits by 10"));
  const auto sent = tails_with("kind: ISOLATE_LEADER sent_arrive: true");
  ASSERT_EQ(sent.size(), 1U);
  EXPECT_FALSE(sent[0].is_alone);
  const auto in_flight = tails_with("kind: KILL target { role: LEADER }");
  ASSERT_EQ(in_flight.size(), 1U);
  EXPECT_FALSE(in_flight[0].is_alone) << "the entry arrives after the kill";
}

TEST(Chronicle, ALeaderThatRemovesItselfLeavesNoTail) {
  World world(chronicled(
      "params { duration_ms: 2000 workload { clients: 1 } } "
      "operation { at_us: 500000 request: 'add hits 1' } "
      "fault { kind: CLOCK_JUMP trigger { at_ms: 20 } target { node: 1 } by_ms: 1000 } "
      "fault { kind: CHANGE_MEMBERS trigger { at_ms: 1000 } target { node: 2 } target { node: 3 } "
      "period_ms: 100 }"));
  ASSERT_EQ(world.run().notes[static_cast<size_t>(NoteKind::stepped_down_removed)], 1U);
  EXPECT_TRUE(world.chronicle().tails.empty());
}

std::string lane_of(std::vector<Chronicle::Span> spans) {
  Chronicle chronicle(1);
  chronicle.lanes[0].spans = std::move(spans);
  const std::string text = lanes_text(chronicle, at_ms(9100), std::nullopt, {});  // 100 ms a column
  return text.substr(text.find("\nn1") + 10, 12);
}

TEST(Lanes, TheShortestChangeTakesAColumn) {
  EXPECT_EQ(lane_of({{at_ms(0), Standing::kFollower, {}},
                     {at_ms(310), Standing::kDown, {}},
                     {at_ms(310), Standing::kFollower, {}}}),
            "---x--------");
}

TEST(Lanes, TermsDoNotRunTogether) {
  EXPECT_EQ(lane_of({{at_ms(0), Standing::kLeader, Term(1)},
                     {at_ms(100), Standing::kLeader, Term(2)},
                     {at_ms(400), Standing::kLeader, Term(13)},
                     {at_ms(800), Standing::kFollower, {}}}),
            "=2==13==----");
}

std::vector<MainEvent> many_and_one() {
  std::vector<MainEvent> events;
  for (int i = 1; i <= 20; ++i) {
    events.push_back({{at_ms(100 * i)},
                      Who::node(1),
                      fmt::format("often {}", i),
                      {MainEvent::Source::kNote, 1},
                      rank::kPlot,
                      4});
  }
  events.push_back(
      {{at_ms(2500)}, Who::node(1), "once", {MainEvent::Source::kNote, 2}, rank::kPlot + 6, 4});
  return events;
}

TEST(EventList, FoldsWhatRepeatsToMakeRoomForWhatDoesNot) {
  EXPECT_EQ(event_list_text(many_and_one(), Chronicle(1), {.line_count_max = 3, .rank_max = 99}),
            "    100 ms  n1: often 1 (+18 more until 1900 ms)\n"
            "   2000 ms  n1: often 20\n"
            "   2500 ms  n1: once\n");
}

TEST(EventList, PrefersTheEventsBeforeAViolation) {
  EXPECT_EQ(event_list_text(many_and_one(), Chronicle(1),
                            {.line_count_max = 3, .rank_max = 99, .leads_to_violation = true}),
            "   1900 ms  n1: often 19 (+18 more since 100 ms)\n"
            "   2000 ms  n1: often 20\n"
            "   2500 ms  n1: once\n");
}

TEST(EventList, CountsTheEventsThatGetNoLine) {
  const std::string text =
      event_list_text(many_and_one(), Chronicle(1), {.line_count_max = 2, .rank_max = 99});
  EXPECT_THAT(text, HasSubstr("and 1 minor event"));
  EXPECT_THAT(text, Not(HasSubstr("once")));
}

Story::Request request_between(int64_t begin_ms, int64_t end_ms, Operation::Status status) {
  Story::Request request;
  request.status = status;
  request.begin_ns = ms(begin_ms).count();
  if (end_ms >= 0) request.end_ns = ms(end_ms).count();
  return request;
}

TEST(TimeWithoutService, CountsOnlyWaitingBetweenTwoAnswers) {
  using enum Operation::Status;
  const auto longest_ms = [](const std::vector<Story::Request>& requests) {
    return longest_outages(requests, at_ms(9000)).at(0).length / ms(1);
  };
  EXPECT_EQ(longest_ms({request_between(0, 10, kOk), request_between(5000, 5020, kOk)}), 20);
  EXPECT_EQ(longest_ms({request_between(0, 300, kFailed), request_between(400, 700, kUnknown),
                        request_between(800, 900, kOk)}),
            700);
  EXPECT_EQ(longest_ms({request_between(0, 1000, kOk), request_between(590, 600, kRejected)}), 600);
  EXPECT_EQ(longest_ms({request_between(8000, -1, kUnknown)}), 1000);
  Story::Request read = request_between(490, 500, kOk);
  read.is_read = true;
  EXPECT_EQ(longest_ms({request_between(0, 1000, kOk), read}), 1000) << "a read serves no write";
}

TEST(FaultCounts, OnlyALeaderCountsAsAnIsolatedLeader) {
  const auto counts_of = [](const std::string& details) {
    const RunResult result = run(
        chronicled("params { duration_ms: 1500 } fault { kind: ISOLATE_LEADER duration_ms: 300 " +
                   details + " }"));
    return std::pair(result.faults_fired[ISOLATE_LEADER], result.faults_fired[PARTITION]);
  };
  const std::pair<uint64_t, uint64_t> isolation(1, 0), partition(0, 1);
  EXPECT_EQ(counts_of("trigger { at_ms: 1000 }"), isolation);
  EXPECT_EQ(counts_of("trigger { at_ms: 1000 } target { role: FOLLOWER }"), partition);
  EXPECT_EQ(counts_of("trigger { at_ms: 10 }"), partition) << "nobody leads yet";
}

TEST(Healing, AWrittenScenarioHealsAllNodesUnlessItSaysOtherwise) {
  for (uint64_t seed = 1; seed <= 20; ++seed) {
    EXPECT_THAT(chronicled("story: 'calm'", seed).healed, ElementsAre(1, 2, 3));
    EXPECT_THAT(chronicled("healed: [1, 3]", seed).healed, ElementsAre(1, 3));
  }
}

TEST(Healing, TheSeedDecidesForRandomRunsAndStoredViolations) {
  for (const char* text : {"swarm: true", "varied: true", "expect { violation: 'liveness' }"}) {
    for (uint64_t seed = 1; seed <= 20; ++seed) {
      const RunSpec spec = chronicled(text, seed);
      EXPECT_EQ(spec.healed, draw_healed(seed, spec.params)) << text;
    }
  }
}

TEST(CounterRequest, MeansTheSameAsTheFields) {
  EXPECT_EQ(run(chronicled("operation { at_us: 500000 request: 'add hits -7' } "
                           "operation { at_us: 600000 request: 'get hits' }"))
                .digest,
            run(chronicled("operation { at_us: 500000 counter: 'hits' add: -7 } "
                           "operation { at_us: 600000 counter: 'hits' get: true }"))
                .digest);
}

}  // namespace
}  // namespace tally::sim
