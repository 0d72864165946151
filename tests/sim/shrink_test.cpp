// Tests shrinking, which turns a failing run into a short scenario that fails in the same way. It
// must remove everything unnecessary, round the times, and report correctly whether the result is
// minimal.
#include "sim/shrink/shrink.h"

#include <fmt/format.h>
#include <gtest/gtest.h>
#include <rapidcheck/gtest.h>

#include <algorithm>
#include <numeric>

#include "sim/default_subject.h"
#include "sim/plan/params.h"
#include "sim/plan/plan.h"
#include "sim/shrink/shrink_list.h"
#include "sim/shrink/shrink_times.h"
#include "sim/shrink/shrinker.h"

namespace tally::sim {
namespace {

// ---- tests of reduce_list(), and their helper functions

std::vector<int> numbers(int count) {
  std::vector<int> all(static_cast<size_t>(count));
  std::iota(all.begin(), all.end(), 0);
  return all;
}

bool contains(const std::vector<int>& items, const std::vector<int>& needed) {
  return std::all_of(needed.begin(), needed.end(), [&](int item) {
    return std::find(items.begin(), items.end(), item) != items.end();
  });
}

TEST(ReduceList, KeepsWhatIsNeeded) {
  std::vector<int> items = numbers(1000);
  int tries = 0;
  EXPECT_TRUE(reduce_list(items, [&](const std::vector<int>& rest) {
    ++tries;
    return contains(rest, {3, 500, 501, 999});
  }));
  EXPECT_EQ(items, (std::vector<int>{3, 500, 501, 999}));
  EXPECT_LT(tries, 200);
}

TEST(ReduceList, LeavesNothingWhenNothingIsNeeded) {
  std::vector<int> items = numbers(100);
  int tries = 0;
  EXPECT_TRUE(reduce_list(items, [&](const std::vector<int>&) { return ++tries > 0; }));
  EXPECT_TRUE(items.empty());
  EXPECT_EQ(tries, 1);
}

TEST(ReduceList, LeavesAllWhenAllIsNeeded) {
  std::vector<int> items = numbers(9);
  EXPECT_FALSE(reduce_list(items, [](const std::vector<int>& rest) { return rest.size() == 9; }));
  EXPECT_EQ(items, numbers(9));
}

TEST(ReduceList, AnEmptyListNeverCallsThePredicate) {
  std::vector<int> items;
  EXPECT_FALSE(reduce_list(items, [](const std::vector<int>&) {
    ADD_FAILURE();
    return true;
  }));
}

RC_GTEST_PROP(ReduceList, NoSingleItemCanBeRemovedFromTheResult, (std::vector<uint8_t> wanted)) {
  // Returns true if `items` still reproduce our imaginary bug. reduce_list() calls this to find out
  // which items it can remove.
  const auto reproduces_bug = [&](const std::vector<int>& items) {
    size_t found = 0;
    for (const uint8_t item : wanted) found += contains(items, {item});
    // The list reproduces the bug in two cases:
    // - It contains all of `wanted`.
    // - It contains at least half of `wanted`, and its length is even.
    // The second case is there to make the test harder: an item that cannot be removed now may be
    // removable once the length has changed.
    return found == wanted.size() || (found * 2 >= wanted.size() && items.size() % 2 == 0);
  };
  std::vector<int> items = numbers(256);
  reduce_list(items, reproduces_bug);
  RC_ASSERT(reproduces_bug(items));
  for (size_t i = 0; i < items.size(); ++i) {
    std::vector<int> rest = items;
    rest.erase(rest.begin() + static_cast<ptrdiff_t>(i));
    RC_ASSERT(!reproduces_bug(rest));
  }
}

// ---- making times shorter and rounder

TEST(RounderValues, TheRoundestValueComesFirst) {
  const std::vector<int64_t> values = rounder_values(1234, 1);
  ASSERT_FALSE(values.empty());
  EXPECT_EQ(values.front(), 1000);
  EXPECT_NE(std::find(values.begin(), values.end(), 1230), values.end());
  EXPECT_EQ(std::find(values.begin(), values.end(), 1234), values.end());
}

TEST(RounderValues, AValueThatIsAlreadyRoundHasNoCandidates) {
  EXPECT_TRUE(rounder_values(3000, 1).empty());
  EXPECT_TRUE(rounder_values(3'000'000, 1000).empty());
}

TEST(RounderValues, NeverZero) {
  for (int64_t value = 1; value < 3000; ++value) {
    for (const int64_t rounded : rounder_values(value, 1)) EXPECT_GT(rounded, 0);
  }
}

RunSpec spec_of(const std::string& text) {
  Scenario scenario;
  EXPECT_EQ(parse_scenario(text, "test", scenario), "");
  RunSpec spec;
  EXPECT_EQ(make_run_spec(scenario, static_cast<uint64_t>(scenario.seed()), {}, spec), "");
  return spec;
}

constexpr const char* kTimes =
    "fault { kind: CRASH trigger { at_ms: 1000 } target { node: 1 } duration_ms: 500 } "
    "fault { kind: CRASH trigger { at_ms: 3000 } target { node: 2 } duration_ms: 100 } "
    "operation { client: 0 at_us: 2500000 counter: 'a' add: 1 } ";

TEST(Times, MoveEarlierShiftsAllTimesFromAGivenPointOn) {
  RunSpec spec = spec_of(kTimes);
  EXPECT_EQ(time_points(spec), (std::vector<int64_t>{1000, 1500, 2500, 3000, 3100}));
  move_earlier(spec, 2500, 900);
  EXPECT_EQ(time_points(spec), (std::vector<int64_t>{1000, 1500, 1600, 2100, 2200}));
  EXPECT_EQ(spec.params.duration_ms(), 10000 - 900);
  // Subtract 300 ms from every time that is 1500 ms or later. The first fault lasts from 1000 to
  // 1500 ms, so only its end moves.
  move_earlier(spec, 1500, 300);
  EXPECT_EQ(time_points(spec), (std::vector<int64_t>{1000, 1200, 1300, 1800, 1900}));
}

TEST(Times, NoiseEventsAreMovedAndScaledToo) {
  RunSpec spec = spec_of(
      "operation { client: 0 at_us: 1000000 counter: 'a' add: 1 } "
      "noise { from: 1 to: 2 at_us: 1500250 message: APPEND ordinal: 1 effect: LOSE }");
  EXPECT_EQ(time_points(spec), (std::vector<int64_t>{1000, 1500}));
  move_earlier(spec, 1500, 300);
  EXPECT_EQ(spec.noise[0].at_us(), 1200250);
  scale_times(spec, 1, 10);
  EXPECT_EQ(spec.noise[0].at_us(), 120025);
}

TEST(Times, ScalingAppliesToAllTimesAndTheRunDuration) {
  RunSpec spec = spec_of(kTimes);
  scale_times(spec, 1, 10);
  EXPECT_EQ(time_points(spec), (std::vector<int64_t>{100, 150, 250, 300, 310}));
  EXPECT_EQ(spec.params.duration_ms(), 1000);
}

// ---- Helpers and tests for shrink(), which makes a failing simulation as small as possible

RunResult report(const std::string& verdict, const std::string& clause) {
  RunResult result;
  if (verdict == "violation") result.set_violation({Oracle::kSystem, clause, ""});
  result.event_count = 100;
  result.sim_time = ms(5000);
  return result;
}

struct OneByOne : ShrinkHooks {
  OneByOne() {
    run = [this](const std::vector<RunSpec>& specs, const RunSpec* /*base*/) {
      std::vector<RunResult> results;
      for (const RunSpec& spec : specs) results.push_back(run_one(spec));
      return results;
    };
  }
  std::function<RunResult(const RunSpec&)> run_one;
};

// A fake simulator with a made-up bug. The bug appears only if `spec` contains all three of these:
// - a crash of node 1
// - the loss of one specific message, or random message loss
// - one specific client operation, or random operations
RunResult fake_run(const RunSpec& spec) {
  const bool crash = std::any_of(spec.plan.begin(), spec.plan.end(), [](const Fault& fault) {
    return fault.kind() == CRASH && fault.target(0).node() == 1;
  });
  const bool loss = std::any_of(spec.noise.begin(), spec.noise.end(),
                                [](const NoiseEvent& noise) { return noise.ordinal() == 77; });
  const bool drawn_loss = spec.params.network().loss_ppm() > 0;
  const bool drawn_operations = spec.operations.empty() && spec.params.workload().clients() > 0;
  const bool operation =
      drawn_operations || std::any_of(spec.operations.begin(), spec.operations.end(),
                                      [](const ClientOperation& one) { return one.add() == 42; });
  const bool fails = crash && operation && (loss || drawn_loss) && spec.params.nodes() > 1;
  RunResult made = report(fails ? "violation" : "ok", fails ? "things fall up" : "");
  if (spec.record) {
    for (int i = 1; i <= 200; ++i) {
      NoiseEvent& noise = *made.record.add_noise();
      noise.set_from(1);
      noise.set_to(2);
      noise.set_ordinal(i);
      noise.set_effect(NoiseEvent::LOSE);
      ClientOperation& one = *made.record.add_operation();
      one.set_client(i % 3);
      one.set_at_us(i * 10'000);
      one.set_counter("a");
      one.set_add(i);
    }
    for (size_t i = 0; i < spec.plan.size(); ++i) {
      made.record.add_begun_ns(1'500'000'000);
    }
  }
  return made;
}

constexpr const char* kFakeBugScenario =
    "seed: 9 params { nodes: 5 raft { heartbeat_ms: 7 } network { loss_ppm: 5000 } } "
    "fault { kind: RING trigger { at_ms: 50 } } "
    "fault { kind: CRASH trigger { when { committed: 7 } } target { node: 1 } duration_ms: 333 } "
    "fault { kind: PAUSE trigger { at_ms: 2000 } target { node: 5 } } ";

TEST(Shrink, KeepsOnlyWhatIsNeededToReproduceTheFailure) {
  OneByOne hooks;
  hooks.run_one = fake_run;
  const ShrinkResult result = shrink(spec_of(kFakeBugScenario), "", hooks);
  EXPECT_EQ(result.error, "");
  EXPECT_TRUE(result.minimal);
  EXPECT_EQ(fingerprint(result.after), "system: things fall up");
  ASSERT_EQ(result.spec.plan.size(), 1u);
  EXPECT_EQ(result.spec.plan[0].kind(), CRASH);
  EXPECT_TRUE(result.spec.plan[0].trigger().has_at_ms()) << "the condition became a time";
  EXPECT_EQ(result.spec.params.nodes(), 3);
  ASSERT_EQ(result.spec.operations.size(), 1u);
  EXPECT_EQ(result.spec.operations[0].add(), 42);
  ASSERT_EQ(result.spec.noise.size(), 1u);
  EXPECT_EQ(result.spec.params.network().loss_ppm(), 0);
  EXPECT_EQ(result.spec.params.raft().heartbeat_ms(), 20) << "parameters are calm again";
  ASSERT_EQ(result.without.size(), 2u);
  EXPECT_EQ(result.without[0].outcome, "passes");
  EXPECT_EQ(result.without[1].outcome, "passes");
}

TEST(Shrink, KeepsTheTimeoutsThatSlowLinksNeed) {
  OneByOne hooks;
  // The bug needs slow links and a crash. Without time for a round trip, every run fails alike.
  hooks.run_one = [](const RunSpec& spec) {
    const int64_t latency_ms = spec.params.network().latency_us_max() / 1000;
    const bool fails = (latency_ms >= 1000 && !spec.plan.empty()) ||
                       spec.params.raft().request_timeout_ms() < 2 * latency_ms;
    RunResult made = report(fails ? "violation" : "ok", "no progress");
    for (size_t i = 0; i < spec.plan.size(); ++i) made.record.add_begun_ns(50'000'000);
    return made;
  };
  const ShrinkResult result = shrink(spec_of(R"(
      params {
        raft { request_timeout_ms: 9000 heartbeat_ms: 7 }
        network { latency_us_max: 1500000 }
        workload { attempt_timeout_ms: 9000 operation_timeout_ms: 36000 }
      }
      fault { kind: CRASH trigger { at_ms: 50 } target { node: 1 } })"),
                                     "", hooks);
  EXPECT_EQ(result.spec.plan.size(), 1u);
  EXPECT_EQ(result.spec.params.raft().request_timeout_ms(), 9000);
  EXPECT_EQ(result.spec.params.workload().operation_timeout_ms(), 36000);
  EXPECT_EQ(result.spec.params.raft().heartbeat_ms(), 20) << "other parameters are calm again";
}

// The first fault picks the step "sync". The second meets no step, unless the first is named.
TEST(Shrink, NamesAPickedStepOnlyIfTheRunStillFails) {
  const auto picks = [](const Fault& fault) { return fault.trigger().when().step().has_pick(); };
  for (const bool needs_pick : {false, true}) {
    OneByOne hooks;
    hooks.run_one = [&](const RunSpec& spec) {
      const bool fails = picks(spec.plan[0]) || (!needs_pick && spec.plan.size() == 1);
      RunResult made = report(fails ? "violation" : "ok", "things fall up");
      for (const Fault& fault : spec.plan) *made.record.add_trigger() = fault.trigger();
      StepSeen& step = *made.record.mutable_trigger(0)->mutable_when()->mutable_step();
      step.clear_pick();
      step.set_name("sync");
      return made;
    };
    Shrinker shrinker(spec_of(R"(
        fault { kind: KILL target { node: 1 } trigger { when { step { pick: 1 } } } }
        fault { kind: KILL target { node: 2 } trigger { when { step { pick: 2 } } } })"),
                      hooks);
    bool has_begun = false;
    hooks.out_of_time = [&] { return has_begun; };
    const RunSpec best = shrinker.run("", [&] { has_begun = true; }).spec;
    EXPECT_TRUE(hooks.run_one(best).violation);
    EXPECT_EQ(picks(best.plan[0]), needs_pick);
  }
}

TEST(Shrink, WritesAScenarioThatReadsBackAsTheSameRun) {
  OneByOne hooks;
  hooks.run_one = fake_run;
  const ShrinkResult result = shrink(spec_of(kFakeBugScenario), "", hooks);
  const std::string text = shrunken_scenario_text(result, "things-fall-up", "seed 9");
  Scenario scenario;
  ASSERT_EQ(parse_scenario(text, "scenario", scenario), "") << text;
  RunSpec read;
  ASSERT_EQ(make_run_spec(scenario, static_cast<uint64_t>(scenario.seed()), {}, read), "");
  EXPECT_EQ(scenario_text(explicit_scenario(read)), scenario_text(explicit_scenario(result.spec)));
  EXPECT_EQ(scenario.name(), "things-fall-up");
  EXPECT_NE(text.find("#   without fault 1: n1 loses power for "), std::string::npos) << text;
  EXPECT_NE(text.find(": passes\n"), std::string::npos);
  ShrinkResult steady = result;
  steady.spec.params.set_steady_ms(0);
  EXPECT_EQ(shrunken_scenario_text(steady, "x", "y").find("# steady_ms"), std::string::npos);
  steady.spec.params.set_steady_ms(7);
  EXPECT_NE(shrunken_scenario_text(steady, "x", "y")
                .find("\n# steady_ms: 7: each link, disk and node keeps"),
            std::string::npos);
}

// A fake simulator that reports a bug whenever node 1 crashes and message 77 is lost, no matter
// what the clients do.
RunResult fake_run_ignoring_clients(const RunSpec& spec) {
  RunSpec any = spec;
  any.operations.clear();
  any.params.mutable_workload()->set_clients(1);
  return fake_run(any);
}

// Joins the lines of the comments in a scenario, so that a search also finds words that were
// wrapped.
std::string unwrapped(std::string text) {
  for (size_t at = text.find("\n#"); at != std::string::npos; at = text.find("\n#")) {
    text.erase(at, 2);
  }
  return text;
}

TEST(Shrink, RemovesAllClientsIfTheFailureNeedsNoOperations) {
  OneByOne hooks;
  hooks.run_one = fake_run_ignoring_clients;
  const ShrinkResult result = shrink(spec_of(kFakeBugScenario), "", hooks);
  EXPECT_EQ(result.error, "");
  EXPECT_TRUE(result.spec.operations.empty());
  EXPECT_EQ(result.spec.params.workload().clients(), 0);
  EXPECT_EQ(result.spec.params.raft().heartbeat_ms(), 20) << "parameters are calm again";
  const std::string text = shrunken_scenario_text(result, "x", "y");
  EXPECT_NE(text.find("clients: 0"), std::string::npos) << text;
  EXPECT_EQ(unwrapped(text).find("random operations"), std::string::npos) << text;
}

TEST(Shrink, TheScenarioSaysSoIfOperationsRemainRandom) {
  OneByOne hooks;
  hooks.run_one = [](const RunSpec& spec) {
    return spec.operations.empty() ? fake_run(spec) : report("ok", "");
  };
  const ShrinkResult result = shrink(spec_of(kFakeBugScenario), "", hooks);
  EXPECT_EQ(result.error, "");
  EXPECT_GT(result.spec.params.workload().clients(), 0);
  const std::string text = shrunken_scenario_text(result, "x", "y");
  EXPECT_NE(unwrapped(text).find("with random operations"), std::string::npos) << text;
  EXPECT_EQ(text.find("no fault, operation or"), std::string::npos) << text;
}

TEST(Shrink, TheSummaryListsOperationsNamedInTheViolation) {
  ShrinkResult result;
  result.spec = spec_of("seed: 1");
  result.after = report("violation", "things fall up");
  result.after.violation->message = "client 0's read of c25 (answered 1) came first";
  for (int i = 1; i <= 26; ++i) {
    ClientOperation operation;
    operation.set_at_us(i * 1000);
    operation.set_counter("c" + std::to_string(i));
    if (i == 25) operation.set_get(true);
    if (i != 25) operation.set_add(1);
    result.spec.operations.push_back(operation);
  }
  const auto summary = [&] {
    const std::string text = shrunken_scenario_text(result, "x", "y");
    return unwrapped(text.substr(0, text.find("\nname:")));
  };
  EXPECT_NE(summary().find("client 0 reads c25"), std::string::npos) << summary();
  EXPECT_NE(summary().find("And 5 more operations."), std::string::npos) << summary();
  result.spec.operations.resize(22);
  result.after.violation->message = "client 0's increment of c22 by 1 came first";
  EXPECT_NE(summary().find("And 1 more operation."), std::string::npos) << summary();
  result.spec.operations.resize(20);
  EXPECT_NE(summary().find("client 0 increments c20 by 1"), std::string::npos) << summary();
  EXPECT_EQ(summary().find("more operation"), std::string::npos) << summary();
}

TEST(FaultText, DescribesEveryFaultKindInPlainWords) {
  for (int kind = FaultKind_MIN; kind <= FaultKind_MAX; ++kind) {
    Fault fault;
    fault.set_id(1);
    fault.set_kind(static_cast<FaultKind>(kind));
    fault.add_target()->set_node(1);
    fault.set_point(BEFORE_SYNC);
    const std::string text = fault_text(fault);
    EXPECT_EQ(text.find('_'), std::string::npos) << text;
    EXPECT_NE(text.find(' ', sizeof "fault 1:"), std::string::npos) << text;
  }
  // A fault hits three random followers, but two of them have the same `pick`, and so are the same
  // node. The text must count that node only once.
  Fault pause;
  pause.set_id(1);
  pause.set_kind(PAUSE);
  for (const int pick : {0, 1, 1}) {
    Target& target = *pause.add_target();
    target.set_role(RANDOM_FOLLOWER);
    target.set_pick(pick);
  }
  EXPECT_EQ(fault_text(pause), "fault 1: pause 2 random followers");
}

TEST(Shrink, ContinuesWithAShorterRandomRunThatFailsInTheSameWay) {
  const RunSpec spec =
      spec_of("seed: 4 swarm: true params { nodes: 3 spares: 0 duration_ms: 45000 }");
  const int64_t short_ms = 15 * spec.params.raft().election_timeout_ms();
  ASSERT_TRUE(spec.operations.empty());
  ASSERT_GT(spec.params.duration_ms(), 2 * short_ms);
  std::vector<int64_t> durations_ms;
  OneByOne hooks;
  hooks.run_one = [&](const RunSpec& candidate) {
    durations_ms.push_back(candidate.params.duration_ms());
    // The original run always fails, but a shorter run fails for only one seed in 20. This forces
    // shrink() to try several seeds.
    const bool original = candidate.params.duration_ms() == spec.params.duration_ms();
    const bool fails = original || candidate.seed % 20 == 0;
    return report(fails ? "violation" : "ok", fails ? "things fall up" : "");
  };
  const ShrinkResult result = shrink(spec, "", hooks);
  EXPECT_EQ(result.error, "");
  EXPECT_EQ(result.spec.seed, 20u);
  ASSERT_FALSE(durations_ms.empty());
  EXPECT_EQ(durations_ms.front(), spec.params.duration_ms());
  durations_ms.erase(durations_ms.begin());
  // shrink() tries short runs that last 15 election timeouts. The timeout may be the run's own or
  // the default one, so compute the length for the default, too.
  const int64_t default_short_ms = 15 * calm_params().raft().election_timeout_ms();
  // Long runs are slow, so after the one that removes all faults, shrink() must avoid them.
  const auto is_long = [&](int64_t length) {
    return length > std::max(short_ms, default_short_ms);
  };
  EXPECT_EQ(std::ranges::count_if(durations_ms, is_long), 1);
}

TEST(Shrink, LowersALogIndexInARequestWhenItRemovesEarlierCommands) {
  std::string text = "seed: 1 params { workload { clients: 1 records: true } } ";
  const auto add = [&](const std::string& request) {
    text += "operation { client: 0 at_us: 0 request: \"" + request + "\" } ";
  };
  for (int i = 0; i < 20; ++i) add("put hosts h1 size=7");
  add("put hosts h2 size=7");
  // "h2@21" means "the record h2, but only if it has version 21". The record has that version
  // because the 21st request wrote it.
  add("delete hosts h2@21");
  // Use a fake simulator with an invented bug. A run fails if its Nth request creates the record
  // h2, and its last request deletes h2 with a version from 1 to N. For example, if the 3rd request
  // creates h2, a run that ends with "delete hosts h2@3" fails.
  OneByOne hooks;
  hooks.run_one = [](const RunSpec& spec) {
    bool fails = false;
    bool created = false;
    for (size_t i = spec.operations.size(); i > 0; --i) {
      created |= spec.operations[i - 1].request() == "put hosts h2 size=7";
      fails |= created && spec.operations.back().request() == fmt::format("delete hosts h2@{}", i);
    }
    return report(fails ? "violation" : "ok", fails ? "things fall up" : "");
  };
  const ShrinkResult result = shrink(spec_of(text), "", hooks);
  ASSERT_EQ(result.spec.operations.size(), 2u);
  // The delete refers to an earlier write by its position. shrink() has removed the 20 requests
  // before that write, so it must change "@21" to "@1".
  EXPECT_EQ(result.spec.operations[1].request(), "delete hosts h2@1");
}

TEST(Shrink, TriesManySeedsToShrinkARareFailure) {
  std::string text =
      "seed: 1 params { duration_ms: 5000 } "
      "fault { kind: CRASH trigger { at_ms: 4500 } target { node: 1 } } ";
  for (int i = 1; i <= 100; ++i) {
    text += fmt::format("operation {{ client: 0 at_us: {} counter: 'a' add: 1 }} ", i * 49'000);
  }
  const RunSpec spec = spec_of(text);
  // This fake simulator has a bug that is hard to reproduce. If any of the 100 operations is
  // removed, the run fails only when its seed is a multiple of 500. So shrink() must try many seeds
  // to find a smaller run that still fails.
  OneByOne hooks;
  hooks.run_one = [&](const RunSpec& candidate) {
    const bool is_lucky = candidate.operations.size() == 100 || candidate.seed % 500 == 0;
    const bool fails = is_lucky && candidate.plan.size() == 1;
    return report(fails ? "violation" : "ok", fails ? "things fall up" : "");
  };
  const ShrinkResult result = shrink(spec, "", hooks);
  EXPECT_EQ(result.spec.plan.size(), 1u);
  EXPECT_EQ(result.spec.operations.size(), 0u);
}

TEST(Shrink, AShortRunCanUseOneClientAndRandomNoise) {
  std::string text =
      "seed: 1 params { duration_ms: 5000 workload { clients: 20 } } "
      "noise { from: 1 to: 2 ordinal: 7 effect: DELAY } ";
  for (int i = 1; i <= 100; ++i) {
    text += fmt::format("operation {{ client: {} at_us: {} counter: 'a' add: 1 }} ", i % 20,
                        i * 49'000);
  }
  // The original run has 100 operations from 20 clients. We fake a bug that also appears with just
  // eight operations from one client, if messages are delayed at random. shrink() must find this
  // much smaller run.
  OneByOne hooks;
  hooks.run_one = [](const RunSpec& spec) {
    const auto is_first = [](const ClientOperation& each) { return each.client() == 0; };
    const bool is_original = spec.operations.size() == 100 && spec.noise.size() == 1;
    const bool is_similar = std::ranges::count_if(spec.operations, is_first) >= 8 &&
                            spec.params.network().heavy_tail_ppm() > 0;
    return is_original || is_similar ? report("violation", "things fall up") : report("ok", "");
  };
  EXPECT_EQ(shrink(spec_of(text), "", hooks).spec.operations.size(), 8u);
}

// A replay of recorded client operations does not always reproduce a bug. This test checks that
// shrink() tries several seeds before it gives up.
TEST(Shrink, TriesSeveralSeedsWhenReplayingRecordedOperations) {
  // Even with a fixed list of operations, the seed still decides the timing of a run. We pretend
  // that only seed 3 gives the timing that triggers the bug. So shrink() has to try several seeds.
  OneByOne hooks;
  hooks.run_one = [](const RunSpec& spec) {
    return spec.operations.empty() || spec.seed == 3 ? fake_run(spec) : report("ok", "");
  };
  const ShrinkResult result = shrink(spec_of(kFakeBugScenario), "", hooks);
  ASSERT_EQ(result.spec.operations.size(), 1u);
  EXPECT_EQ(result.spec.operations[0].add(), 42);
}

// A crash can be scheduled for the moment when a certain log entry is committed. If shrink()
// removes operations before that entry, the entry gets a lower index, so shrink() must adjust the
// crash to match.
TEST(Shrink, LowersTheLogIndexThatAFaultWaitsFor) {
  // This fake simulator fails a run only if its last operation is "add 40", and a node crashes just
  // when that operation is committed.
  OneByOne hooks;
  hooks.run_one = [](const RunSpec& spec) {
    const bool fails = spec.plan.size() == 1 && !spec.operations.empty() &&
                       spec.operations.back().add() == 40 &&
                       spec.plan[0].trigger().when().committed() == std::ssize(spec.operations);
    return report(fails ? "violation" : "ok", fails ? "things fall up" : "");
  };
  // Node 1 crashes at the moment when log entry 40 is committed.
  std::string text =
      "seed: 1 fault { kind: CRASH trigger { when { committed: 40 } } target { node: 1 } } ";
  // The client increments a counter 40 times: first by 1, then by 2, and so on.
  for (int i = 1; i <= 40; ++i) {
    text += fmt::format("operation {{ client: 0 at_us: {} counter: 'a' add: {} }} ", i * 1000, i);
  }
  EXPECT_EQ(shrink(spec_of(text), "", hooks).spec.operations.size(), 1u);
}

TEST(Shrink, RemovesMostFaultsInItsFirstRuns) {
  std::string text = kFakeBugScenario;
  for (int i = 0; i < 70; ++i)
    text += "fault { kind: PAUSE trigger { when { committed: 9 } } target { node: 2 } } ";
  int run_count = 0;
  OneByOne hooks;
  hooks.run_one = [&](const RunSpec& candidate) {
    ++run_count;
    RunResult made = fake_run(candidate);
    made.sim_time = ms(3000);
    return made;
  };
  hooks.out_of_time = [&] { return run_count >= 12; };
  EXPECT_LT(shrink(spec_of(text), "", hooks).spec.plan.size(), 20u);
}

TEST(Shrink, GivesTheFullEventBudgetOnlyToTheFirstAndTheLastRunOfAHang) {
  const RunSpec spec = spec_of(kFakeBugScenario);
  const int64_t budget = spec.params.event_count_max();
  int long_runs = 0;
  OneByOne hooks;
  hooks.run_one = [&](const RunSpec& candidate) {
    RunResult made = fake_run(candidate);
    if (!made.violation) return made;
    made.violation->oracle = Oracle::kHang;
    made.event_count = static_cast<uint64_t>(candidate.params.event_count_max());
    if (candidate.params.event_count_max() == budget) ++long_runs;
    return made;
  };
  const ShrinkResult result = shrink(spec, "", hooks);
  EXPECT_EQ(result.spec.plan.size(), 1u);
  EXPECT_EQ(result.spec.params.event_count_max(), budget);
  EXPECT_EQ(long_runs, 2);
  EXPECT_EQ(result.warning, "");
}

TEST(Shrink, WarnsIfTheShrunkenRunIsLongButDoesNotHang) {
  // shrink() stops its trial runs after 200,000 events, so it can mistake a long run for a hang.
  // Check that it warns the user when this happens.
  OneByOne hooks;
  hooks.run_one = [](const RunSpec& spec) {
    const int64_t budget = spec.params.event_count_max();
    const bool hangs = spec.plan.size() == 3 || budget < 300'000;
    RunResult made = report(hangs ? "violation" : "ok", hangs ? "the run has too many events" : "");
    if (hangs) made.violation->oracle = Oracle::kHang;
    made.event_count = static_cast<uint64_t>(hangs ? budget : 300'000);
    return made;
  };
  const ShrinkResult result = shrink(spec_of(kFakeBugScenario), "", hooks);
  EXPECT_NE(result.warning.find("may not really hang"), std::string::npos);
  EXPECT_NE(shrunken_scenario_text(result, "x", "y").find("needs more than 200000 events"),
            std::string::npos);
}

TEST(Shrink, TakesTheStepsOfTheSubjectWithAnyNumberOfJobs) {
  RunSpec spec = spec_of(kFakeBugScenario);
  spec.subject.shrink_steps = [](Shrinker& shrinker) {
    const auto without = [](FaultKind kind) -> Shrinker::Change {
      return [kind](RunSpec& one) {
        std::erase_if(one.plan, [&](const Fault& fault) { return fault.kind() == kind; });
      };
    };
    const std::vector changes = {without(KILL), without(CRASH), without(PAUSE), without(RING)};
    EXPECT_EQ(shrinker.accept_first(changes), 2U) << "the first changes nothing, the second passes";
  };
  for (const size_t job_count : {1U, 3U}) {
    OneByOne hooks;
    hooks.run_one = fake_run;
    hooks.job_count = job_count;
    const ShrinkResult result = shrink(spec, "", hooks);
    ASSERT_EQ(result.spec.plan.size(), 2U);
    EXPECT_EQ(result.spec.plan[0].kind(), RING);
    EXPECT_EQ(result.spec.params.nodes(), 5) << "the usual steps have not run";
    EXPECT_EQ(result.run_count, job_count == 1 ? 5U : 6U);
  }
}

TEST(Shrink, RejectsARunThatPassesOrFailsDifferently) {
  OneByOne hooks;
  hooks.run_one = fake_run;
  EXPECT_NE(shrink(spec_of("seed: 1"), "", hooks).error.find("the verdict of the run is ok"),
            std::string::npos);
  EXPECT_NE(shrink(spec_of(kFakeBugScenario), "system: off", hooks)
                .error.find("not with the expected 'system: off'"),
            std::string::npos);
}

TEST(Shrink, KeepsAFaultIfRemovingItChangesTheFailure) {
  // shrink() may remove a fault only if the run still fails in the same way. Here, the run fails
  // differently without the PAUSE fault, so this fault must stay.
  OneByOne hooks;
  hooks.run_one = [](const RunSpec& spec) {
    RunResult made = fake_run(spec);
    const bool pause = std::any_of(spec.plan.begin(), spec.plan.end(),
                                   [](const Fault& fault) { return fault.kind() == PAUSE; });
    if (made.violation && !pause) made.violation->clause = "things fall sideways";
    return made;
  };
  const ShrinkResult result = shrink(spec_of(kFakeBugScenario), "", hooks);
  EXPECT_EQ(result.spec.plan.size(), 2u);
  ASSERT_GE(result.without.size(), 2u);
  EXPECT_EQ(result.without[1].outcome, "ends differently: system: things fall sideways");
}

TEST(Shrink, ATimeoutReturnsAPartialResultMarkedNotMinimal) {
  OneByOne hooks;
  int left = 5;
  hooks.run_one = fake_run;
  hooks.out_of_time = [&] { return left-- <= 0; };
  const ShrinkResult result = shrink(spec_of(kFakeBugScenario), "", hooks);
  EXPECT_FALSE(result.minimal);
  EXPECT_EQ(fingerprint(result.after), "system: things fall up");
  EXPECT_NE(shrunken_scenario_text(result, "x", "y").find("Not minimal"), std::string::npos);
}

TEST(Shrink, ARealRunStillFailsTheSameOracleAfterShrinking) {
  // To get a real failure from a short run, the test allows only 1000 events. The run exceeds this
  // limit, which the simulator reports as a hang.
  Scenario scenario = swarm_scenario();
  RunSpec spec;
  ASSERT_EQ(make_run_spec(scenario, 3, {"event_count_max=1000"}, spec), "");
  OneByOne hooks;
  hooks.run_one = run;
  int runs = 0;
  hooks.out_of_time = [&] { return ++runs > 150; };
  const ShrinkResult result = shrink(spec, "", hooks);
  ASSERT_EQ(result.error, "");
  const RunResult again = run(result.spec);
  ASSERT_TRUE(again.violation.has_value());
  EXPECT_EQ(again.violation->oracle, Oracle::kHang);
  EXPECT_LT(result.spec.plan.size(), spec.plan.size());
}

}  // namespace
}  // namespace tally::sim
