// Tests the simulated world:
// - The same RunSpec must always lead to the same run.
// - Each kind of fault must have its effect for exactly as long as planned.
// - A run that has tested nothing, for example because no entry was committed, must not count as a
//   success.
#include "sim/world/world.h"

#include <gtest/gtest.h>

#include <algorithm>
#include <cstdio>
#include <cstdlib>
#include <functional>
#include <map>
#include <set>

#include "sim/default_subject.h"
#include "sim/plan/draw_plan.h"
#include "sim/plan/params.h"
#include "sim/plan/plan.h"
#include "sim/replay/scenario.h"
#include "sim/tally/plan/variations.h"
#include "tests/support/effort.h"

namespace tally::sim {
namespace {

using RunVerdict = RunResult::Verdict;

// ---- helper functions that set up and run simulations for the tests

RunSpec swarm_spec(uint64_t seed, const std::vector<std::string>& assignments = {}) {
  RunSpec spec;
  EXPECT_EQ(make_run_spec(swarm_scenario(), seed, assignments, spec), "");
  return spec;
}

// Returns the specification of a run, which by default lasts 1.5 seconds and has no faults. `text`
// can set parameters and add faults, in the syntax of a scenario file.
RunSpec short_spec(const std::string& text, uint64_t seed = 1) {
  Scenario scenario;
  EXPECT_EQ(parse_scenario(text, "test", scenario), "");
  if (!scenario.params().has_duration_ms()) scenario.mutable_params()->set_duration_ms(1500);
  RunSpec spec;
  EXPECT_EQ(make_run_spec(scenario, seed, {}, spec), "");
  return spec;
}

// Returns the first `count` seeds whose runs have at least four random faults. Skips seeds whose
// runs are based on a prepared scenario.
std::vector<uint64_t> seeds_with_faults(size_t count) {
  std::vector<uint64_t> seeds;
  for (uint64_t seed = 1; seeds.size() < count; ++seed) {
    if (!is_variation(seed) && swarm_spec(seed).plan.size() >= 4) seeds.push_back(seed);
  }
  return seeds;
}

TEST(Swarm, OnlyVariationsRecordTheNameOfABaseScenario) {
  for (uint64_t seed = 1; seed <= 40; ++seed) {
    EXPECT_EQ(swarm_spec(seed).variation_of.empty(), !is_variation(seed)) << "seed " << seed;
  }
}

TEST(Swarm, AVariedScenarioGetsRandomFaultsBeforeItEnds) {
  std::set<int64_t> crash_times;
  int early_count = 0;
  for (uint64_t seed = 1; seed <= 40; ++seed) {
    const RunSpec spec = short_spec(
        "name: 'own' varied: true params { raft { inflight_appends: 3 } } "
        "fault { kind: CRASH trigger { at_ms: 600 } target { node: 1 } duration_ms: 77 }",
        seed);
    EXPECT_EQ(spec.variation_of, "own");
    EXPECT_EQ(spec.params.raft().inflight_appends(), 3);
    ASSERT_GE(spec.plan.size(), 2u);
    crash_times.insert(spec.plan.back().trigger().at_ms());
    if (spec.params.faults().calm_start_ms() < 1000) ++early_count;
  }
  EXPECT_GT(crash_times.size(), 3u);
  EXPECT_GT(early_count, 10);
}

TEST(Swarm, AllVariationsCoverManyScenariosAndResumedSessions) {
  std::set<std::string> names;
  int resuming_count = 0;
  for (uint64_t seed = 1; seed <= 200; ++seed) {
    RunSpec spec;
    ASSERT_EQ(make_run_spec(all_variations(), seed, {}, spec), "");
    EXPECT_NE(spec.variation_of, "") << "seed " << seed;
    names.insert(spec.variation_of);
    if (spec.params.workload().resumed_percent() > 0) ++resuming_count;
  }
  EXPECT_GT(names.size(), 50u);
  EXPECT_GT(resuming_count, 10);
}

TEST(Swarm, AVariedScenarioMayNotExpectAnything) {
  Scenario scenario;
  ASSERT_EQ(parse_scenario("varied: true expect { violation: 'liveness' }", "test", scenario), "");
  RunSpec spec;
  EXPECT_NE(make_run_spec(scenario, 1, {}, spec).find("can be varied only"), std::string::npos);
}

uint64_t note_count(const RunResult& result, NoteKind kind) {
  return result.notes[static_cast<size_t>(kind)];
}

std::string describe_result(const RunResult& result) {
  if (!result.violation) return to_string(result.verdict) + " " + result.reason;
  return std::string(name_of(result.violation->oracle)) + ": " + result.violation->message.text();
}

void expect_ok(const RunResult& result) {
  EXPECT_EQ(result.verdict, RunVerdict::kOk) << describe_result(result);
}

// Carries out a run and returns its trace, for tests that need more details than RunResult
// contains.
std::string run_and_trace(RunSpec spec, RunResult* result = nullptr) {
  std::string trace;
  spec.trace = [&](const TraceLine& line) { trace += to_string(line) + "\n"; };
  RunResult ran = run(spec);
  if (result != nullptr) *result = std::move(ran);
  return trace;
}

bool contains(const std::string& trace, const std::string& what) {
  return trace.find(what) != std::string::npos;
}

// At regular intervals, a run saves a hash of everything that has happened so far, called a
// checkpoint. Returns how many checkpoints of the two runs are equal before the first difference.
size_t common_checkpoints(const RunResult& a, const RunResult& b) {
  const size_t count = std::min(a.checkpoints.size(), b.checkpoints.size());
  size_t same = 0;
  while (same < count && a.checkpoints[same] == b.checkpoints[same]) ++same;
  return same;
}

// ---- determinism: a run depends only on its RunSpec, which includes the random seed

TEST(Determinism, ReseedingMidRunChangesOnlyLaterEvents) {
  RunSpec spec = swarm_spec(3);
  const RunResult plain = run(spec);
  spec.redraw = {VirtualTime(), spec.seed};
  EXPECT_EQ(run(spec).digest, plain.digest);
  const Duration half = ms(spec.params.duration_ms() / 2);
  spec.redraw = {VirtualTime(half), spec.seed + 1};
  const std::string before = run_and_trace(swarm_spec(3));
  const std::string after = run_and_trace(spec);
  ASSERT_NE(before, after);
  const size_t same = static_cast<size_t>(
      std::mismatch(before.begin(), before.end(), after.begin(), after.end()).first -
      before.begin());
  const size_t line = before.rfind('\n', same) + 1;
  EXPECT_GE(std::stod(before.substr(line)), static_cast<double>(half.count()) / 1e6);
}

// RunSpec::redraw switches to a new seed in the middle of a run. Nodes that are already running
// must then take their election timeouts from the new seed, too.
TEST(Determinism, ReseedingMidRunChangesElectionTimeouts) {
  RunSpec spec = short_spec(
      "params { workload { clients: 0 } } "
      "fault { kind: CRASH duration_ms: 800 target { role: LEADER } "
      "trigger { at_ms: 610 } }");
  double earliest = 1e9;
  double latest = 0;
  for (uint64_t seed = 1; seed <= 10; ++seed) {
    spec.redraw = {VirtualTime(ms(500)), spec.seed + seed};
    const std::string trace = run_and_trace(spec);
    // Find out when the next leader is elected after the crash. This time must vary between the
    // runs, because their election timeouts come from different seeds.
    const size_t elected =
        trace.find("elected leader", trace.find("fault 1: the leader loses power"));
    ASSERT_NE(elected, std::string::npos);
    const double at_ms = std::stod(trace.substr(trace.rfind('\n', elected) + 1));
    earliest = std::min(earliest, at_ms);
    latest = std::max(latest, at_ms);
  }
  EXPECT_GT(latest - earliest, 20);  // the network and the disks are much faster than this
}

TEST(Determinism, TheSameSeedGivesTheSameRun) {
  for (uint64_t seed = 1; seed <= effort(20); ++seed) {
    const RunResult first = run(swarm_spec(seed));
    const RunResult second = run(swarm_spec(seed));
    EXPECT_EQ(first.digest, second.digest) << "seed " << seed;
    EXPECT_EQ(first.checkpoints, second.checkpoints) << "seed " << seed;
    EXPECT_EQ(first.notes, second.notes) << "seed " << seed;
    EXPECT_EQ(first.event_count, second.event_count) << "seed " << seed;
  }
}

TEST(Determinism, DifferentSeedsGiveDifferentRuns) {
  std::vector<uint64_t> digests;
  for (uint64_t seed = 1; seed <= 20; ++seed) digests.push_back(run(short_spec("", seed)).digest);
  std::sort(digests.begin(), digests.end());
  EXPECT_EQ(std::adjacent_find(digests.begin(), digests.end()), digests.end());
}

TEST(Determinism, TheTraceChangesNothing) {
  for (uint64_t seed = 1; seed <= effort(5); ++seed) {
    RunResult with_trace;
    EXPECT_FALSE(run_and_trace(swarm_spec(seed), &with_trace).empty());
    const RunResult without = run(swarm_spec(seed));
    EXPECT_EQ(with_trace.digest, without.digest) << "seed " << seed;
    EXPECT_EQ(with_trace.history.size(), without.history.size()) << "seed " << seed;
  }
}

TEST(Determinism, UnusedParametersDoNotChangeTheRun) {
  const uint64_t plain = run(short_spec("")).digest;
  EXPECT_EQ(run(short_spec("params { network { replay_ms_max: 77 queue_bytes: 5 } }")).digest,
            plain);
  EXPECT_EQ(run(short_spec("params { network { corrupt_ppm: 0 loss_ppm: 0 } }")).digest, plain);
  EXPECT_EQ(run(short_spec("params { workload { bound: 123 } faults { crash: 5 } }")).digest,
            plain);
  EXPECT_EQ(run(short_spec("params { event_count_max: 999999 }")).digest, plain);
}

TEST(Determinism, AFaultWithNoEffectDoesNotChangeTheResults) {
  const RunResult plain = run(short_spec(""));
  // A RING fault lets each node talk only to its two neighbours. With three nodes, this cuts no
  // link.
  const RunResult idle =
      run(short_spec("fault { kind: RING trigger { at_ms: 700 } duration_ms: 9 }"));
  EXPECT_EQ(idle.faults_without_effect, 1u);
  // `plain` ran without a fault, and `idle` ran with a fault that has no effect. So the clients and
  // the nodes must have seen the same things in both runs. We cannot compare the runs' digests,
  // because a digest includes the fault itself.
  EXPECT_EQ(plain.ops.ok, idle.ops.ok);
  EXPECT_EQ(plain.notes, idle.notes);
}

// ---- random plans of faults

TEST(Plan, LeavingOneFaultOutChangesNothingBeforeIt) {
  size_t compared = 0;
  for (const uint64_t seed : seeds_with_faults(effort(6))) {
    RunSpec spec =
        swarm_spec(seed, {"faults.aimed_percent=0", "faults.rare_paths=0", "faults.crash_point=0"});
    const RunResult with_fault = run(spec);
    const int64_t last_ms = spec.plan.back().trigger().at_ms();
    spec.plan.pop_back();
    const RunResult without_fault = run(spec);
    // We have run the same simulation with and without its last fault. Both runs must be identical
    // until that fault begins. Each run records a hash every 64 events, so check that the early
    // hashes match.
    const int64_t end_ms = with_fault.sim_time.count() / 1'000'000;
    // Estimate how many of the run's hashes come before the fault, and so must match. Require only
    // half as many, because events are not evenly spread over time.
    const auto expected = static_cast<size_t>(static_cast<int64_t>(with_fault.checkpoints.size()) *
                                              last_ms / end_ms / 2);
    EXPECT_GE(common_checkpoints(with_fault, without_fault), expected) << "seed " << seed;
    EXPECT_NE(with_fault.digest, without_fault.digest) << "seed " << seed;
    compared += expected;
  }
  EXPECT_GT(compared, effort(10));
}

// Making a run longer must add faults at its end, without changing the earlier ones.
TEST(Plan, ALongerRunBeginsWithTheSameFaults) {
  // A 20-second run should begin with the same faults as a 10-second run. Faults that wait for an
  // event are an exception, because their deadline depends on the length of the run. So turn them
  // off (aimed_percent, rare_paths and crash_point).
  const std::vector<std::string> open_end = {"faults.interval_ms=300",  "faults.calm_end_ms=0",
                                             "faults.length_ms_max=10", "faults.aimed_percent=0",
                                             "faults.rare_paths=0",     "faults.crash_point=0"};
  std::vector<std::string> longer = open_end;
  longer.push_back("duration_ms=20000");
  std::vector<std::string> shorter = open_end;
  shorter.push_back("duration_ms=10000");
  const std::vector<Fault> few = swarm_spec(3, shorter).plan;
  const std::vector<Fault> many = swarm_spec(3, longer).plan;
  ASSERT_GT(few.size(), 5u);
  ASSERT_GT(many.size(), few.size());
  for (size_t i = 0; i + 1 < few.size(); ++i) {
    EXPECT_EQ(few[i].SerializeAsString(), many[i].SerializeAsString()) << "fault " << i;
  }
}

TEST(Plan, EveryRandomRunHasAFaultThatIsSureToFire) {
  for (uint64_t seed = 1; seed <= effort(5000); ++seed) {
    const RunSpec spec = swarm_spec(seed);
    const bool certain = std::any_of(spec.plan.begin(), spec.plan.end(), [&](const Fault& fault) {
      return is_sure_to_take_effect(fault, spec.params);
    });
    EXPECT_TRUE(certain) << "seed " << seed;
  }
}

TEST(Plan, AFaultThatIsSureToFireDoesFireOnItsOwn) {
  std::map<FaultKind, size_t> tried;
  for (uint64_t seed = 1; seed <= effort(4000); ++seed) {
    RunSpec spec = swarm_spec(seed, {"workload.clients=0", "network.replay_ppm=0"});
    for (const Fault& fault : spec.plan) {
      if (!is_sure_to_take_effect(fault, spec.params) || tried[fault.kind()] >= effort(20)) {
        continue;
      }
      ++tried[fault.kind()];
      RunSpec alone = spec;
      alone.plan = {fault};
      alone.params.set_duration_ms(fault.trigger().at_ms() + 1);
      // Damage that finds nothing to damage counts as the crash that it still is.
      const auto fired = run(alone).faults_fired;
      const bool may_only_crash = fault.kind() == LOST_WRITE || fault.kind() == MISDIRECTED_WRITE ||
                                  fault.aim() == Fault::INTERRUPTED_WRITE ||
                                  fault.damage() == Fault::MISSING;
      EXPECT_EQ(fired[static_cast<size_t>(fault.kind())] + (may_only_crash ? fired[CRASH] : 0), 1u)
          << "seed " << seed << ": " << fault_text(fault);
    }
  }
  for (const FaultKind kind : {PARTITION, BRIDGE, RING, CRASH, PAUSE, DISK_FULL, WIPE, BIT_ROT}) {
    EXPECT_GT(tried[kind], 0u) << fault_name(kind);
  }
}

TEST(Plan, APlanOfOnlyTransfersHasItsLastOneReplacedByACrash) {
  // Transfers may have no effect, but a random run needs a fault that surely has one.
  RunSpec spec = short_spec(
      "params { duration_ms: 3000 faults { calm_start_ms: 1000 interval_ms: 400 transfer: 1 } }");
  ASSERT_GE(spec.plan.size(), 2u);
  for (const Fault& fault : spec.plan) {
    EXPECT_EQ(fault.kind(), &fault == &spec.plan.back() ? CRASH : TRANSFER);
  }
  expect_ok(run(spec));
  // To show that the crash is needed, keep only one transfer.
  spec.plan.resize(1);
  spec.plan[0].clear_period_ms();
  int vacuous_count = 0;
  // A transfer to the current leader does nothing. We don't know which node leads, so try a
  // transfer to each node in turn.
  for (int64_t node = 1; node <= spec.params.nodes(); ++node) {
    spec.plan[0].clear_target();
    spec.plan[0].add_target()->set_node(node);
    if (run(spec).verdict == RunVerdict::kVacuous) ++vacuous_count;
  }
  EXPECT_GE(vacuous_count, 1);
}

TEST(Plan, RandomRunsHaveRareCombinations) {
  constexpr uint64_t kSeedCount = 2000;
  std::map<std::string, std::set<uint64_t>> seeds;
  for (uint64_t seed = 1; seed <= kSeedCount; ++seed) {
    const RunSpec spec = swarm_spec(seed, {"level=node"});
    const Params& params = spec.params;
    for (size_t i = 1; i < spec.plan.size(); ++i) {
      const Fault& fault = spec.plan[i];
      const auto note = [&](bool is_met, const char* name) {
        if (is_met) seeds[name].insert(seed);
      };
      const auto joins = [&](FaultKind kind) {
        return spec.plan[i - 1].kind() == kind && spec.plan[i - 1].trigger().SerializeAsString() ==
                                                      fault.trigger().SerializeAsString();
      };
      note(fault.kind() == CRASH && 1000 * fault.duration_ms() < params.network().latency_us_min(),
           "a restart is faster than any message");
      note(fault.kind() == PAUSE && joins(ISOLATE_LEADER) && params.raft().lease_ms() > 0,
           "a leader with a lease is cut off and paused");
      note((joins(TRANSFER) || joins(CHANGE_MEMBERS)) && params.raft().grouping_us() > 0,
           "one step has several orders");
      note(fault.kind() == DISK_STALL && joins(TAKE_SNAPSHOT), "a snapshot takes long");
    }
  }
  EXPECT_EQ(seeds.size(), 4u);
  for (const auto& [name, found] : seeds) EXPECT_GE(found.size(), kSeedCount / 100) << name;
}

TEST(Plan, CompanionsHaveOnlyKindsWithAWeight) {
  const RunSpec spec = short_spec(
      "params { duration_ms: 90000 "
      "faults { interval_ms: 400 aimed_percent: 90 isolate_leader: 1 pause: 1 } }");
  for (const Fault& fault : spec.plan) {
    EXPECT_TRUE(fault.kind() == ISOLATE_LEADER || fault.kind() == PAUSE) << fault_text(fault);
  }
}

TEST(Plan, APlanIsChangedOnlyIfNoFaultIsSureToFire) {
  for (uint64_t seed = 1; seed <= effort(1000); ++seed) {
    const Params params = draw_params(seed);
    const std::vector<Fault> drawn = draw_plan(seed, params, style_of(default_subject(), params));
    std::vector<Fault> plan = drawn;
    ensure_effective_fault(seed, params, plan);
    ASSERT_EQ(plan.size(), drawn.size());
    size_t changed = 0;
    bool certain = false;
    for (size_t i = 0; i < plan.size(); ++i) {
      changed += plan[i].SerializeAsString() != drawn[i].SerializeAsString();
      certain |= is_sure_to_take_effect(drawn[i], params);
    }
    EXPECT_EQ(changed, certain ? 0u : 1u) << "seed " << seed;
  }
}

TEST(Plan, OverridingParametersLeavesUnrelatedOnesUnchanged) {
  const RunSpec plain = swarm_spec(9);
  const RunSpec changed = swarm_spec(9, {"nodes=3", "network.loss_ppm=77"});
  EXPECT_EQ(plain.params.disk().SerializeAsString(), changed.params.disk().SerializeAsString());
  EXPECT_EQ(plain.params.raft().SerializeAsString(), changed.params.raft().SerializeAsString());
}

// ---- runs that prove nothing or do not end

TEST(Vacuity, ARunWithoutClientsIsVacuousUnlessItIsWrittenDown) {
  EXPECT_EQ(run(short_spec("params { workload { clients: 0 } }")).verdict, RunVerdict::kOk);
  const RunResult result = run(swarm_spec(9, {"workload.clients=0", "faults.interval_ms=500"}));
  EXPECT_EQ(result.verdict, RunVerdict::kVacuous);
  EXPECT_EQ(result.reason, "the clients received too few answers to check");
}

TEST(Vacuity, ARunThatCommitsNothingIsVacuous) {
  const RunResult result = run(short_spec("params { duration_ms: 100 }"));
  EXPECT_EQ(result.verdict, RunVerdict::kVacuous);
  EXPECT_EQ(result.reason, "nothing was committed before healing");
}

TEST(Vacuity, ARunThatCommitsNothingIsExtendedButNotForever) {
  const std::string calm = "params { duration_ms: 100 faults { calm_end_ms: 50 } }";
  expect_ok(run(short_spec(calm)));
  // The simulator extends a run in which nothing was committed. Here, all nodes are down from the
  // start, so even the extended run commits nothing.
  const RunResult result = run(short_spec(calm + "fault { kind: CRASH_ALL trigger { at_ms: 0 } }"));
  EXPECT_EQ(result.reason, "nothing was committed before healing");
}

TEST(Vacuity, ARunInWhichNoPlannedFaultFiresIsVacuous) {
  const RunResult result =
      run(short_spec("fault { kind: CRASH target { node: 1 } trigger { when { "
                     "committed: 99999 } } }"));
  EXPECT_EQ(result.verdict, RunVerdict::kVacuous);
  EXPECT_TRUE(result.reason.starts_with("none of the planned faults had an effect; fault 1 was"));
  EXPECT_NE(result.reason.find("99999"), std::string::npos) << result.reason;
  EXPECT_EQ(result.faults_without_effect, 1u);
}

TEST(Vacuity, ARunWithNoPlannedFaultsIsNotVacuous) { expect_ok(run(short_spec(""))); }

TEST(Hang, IsAViolation) {
  const RunResult result = run(short_spec("params { event_count_max: 1000 }"));
  ASSERT_EQ(result.verdict, RunVerdict::kViolation);
  EXPECT_EQ(result.violation->oracle, Oracle::kHang);
  EXPECT_EQ(result.event_count, 1000u);
}

TEST(Hang, IsNoVerdictOnARunThatStillServesItsClients) {
  const RunResult result = run(short_spec(
      "params { duration_ms: 100000 event_count_max: 150000 workload { clients: 16 think_us_max: "
      "100 } }"));
  EXPECT_EQ(result.verdict, RunVerdict::kUndecided);
  EXPECT_NE(result.reason.find("limit of 150000 events"), std::string::npos) << result.reason;
}

TEST(Hang, HasALimitThatGrowsWithTheDuration) {
  EXPECT_EQ(short_spec("params { duration_ms: 1000000 }").params.event_count_max(), 5'000'000);
}

// A leadership transfer that is still in progress when the faults end must be allowed to finish.
// This seed produces that case.
TEST(Liveness, ATransferThatIsUnderWayMayFinish) { expect_ok(run(swarm_spec(273041529))); }

// Disk damage makes node 3 forget whom it voted for. To recover, it must hear from every other
// voter. But one voter, node 2, never comes back, so node 3 waits forever.
TEST(Liveness, ANodeThatHasForgottenItsVoteMayWaitForALostVoter) {
  const RunResult result = run(short_spec(R"(
      params { nodes: 7 duration_ms: 1100 workload { clients: 0 } steady_ms: 1 }
      fault { trigger { at_ms: 500 } duration_ms: 0 kind: NEW_DISK target { role: LEADER }
              period_ms: 100 }
      fault { trigger { at_ms: 500 } duration_ms: 1000 kind: NEW_DISK target { role: LEADER }
              period_ms: 400 }
      fault { trigger { at_ms: 1000 } duration_ms: 0 kind: NEW_DISK target { node: 5 }
              period_ms: 1000 }
      fault { trigger { at_ms: 1000 } duration_ms: 10 kind: OLD_COPY target { role: LEADER } })",
                                          /*seed=*/4));
  // Node 3 is right to keep waiting for node 2. The simulator must not report this as a bug, as it
  // once did (seed 273075427).
  EXPECT_FALSE(result.violation) << describe_result(result);
  EXPECT_FALSE(result.liveness_excused);
}

TEST(Liveness, HealedNodesThatElectNobodyAreAViolation) {
  // Unknown to the liveness phase, the nodes wait for an hour before they campaign.
  RunSpec spec = short_spec("");
  Params lazy = spec.params;
  lazy.mutable_raft()->set_election_timeout_ms(3'600'000);
  spec.subject.make_cluster = [&, make = spec.subject.make_cluster](const RunEnv& in) {
    const HostEnv& env = in.hosts;
    return make({{env.seed, lazy, env.queue, env.network, env.workload, env.tcp},
                 in.spec,
                 in.workload,
                 in.clients,
                 in.faults,
                 in.narrator,
                 in.story,
                 in.result,
                 in.tracing});
  };
  const RunResult result = run(spec);
  ASSERT_EQ(result.verdict, RunVerdict::kViolation);
  EXPECT_EQ(result.violation->oracle, Oracle::kLiveness);
  EXPECT_EQ(result.violation->clause, "the healed nodes do not elect a leader");
}

// ---- the effect of each kind of fault

std::string fault(const std::string& fields,
                  const std::string& trigger = "when { committed: 10 }") {
  return "fault { " + fields + " trigger { " + trigger + " } } ";
}

TEST(Faults, LeaderAndFollowerRecoverFromEveryCrashPoint) {
  for (const std::string point : {"BEFORE_WRITE", "AFTER_WRITE", "BEFORE_SYNC", "AFTER_SYNC"}) {
    for (const std::string role : {"LEADER", "FOLLOWER"}) {
      const RunResult result = run(short_spec(fault("kind: CRASH_POINT target { role: " + role +
                                                    " } point: " + point + " duration_ms: 300")));
      expect_ok(result);
      EXPECT_EQ(result.faults_fired[CRASH_POINT], 1u) << point << " of a " << role;
      EXPECT_EQ(note_count(result, NoteKind::recovered), 4u) << point << " of a " << role;
    }
  }
}

TEST(Faults, ACrashedNodeStaysDownUntilTheFaultEnds) {
  const std::string trace = run_and_trace(
      short_spec(fault("kind: CRASH target { node: 2 } duration_ms: 500", "at_ms: 600")));
  const size_t crash = trace.find("fault 1: n2 loses power");
  const size_t end = trace.find("ends: fault 1:");
  ASSERT_NE(crash, std::string::npos);
  ASSERT_NE(end, std::string::npos);
  EXPECT_FALSE(contains(trace.substr(crash, end - crash), "ms  n2 "));
  EXPECT_TRUE(contains(trace.substr(end), "ms  n2        starts"));
}

TEST(Faults, ANodeCrashedAtTimeZeroStartsWhenTheFaultEnds) {
  for (const std::string kind :
       {"CRASH target { node: 3 }", "KILL target { node: 3 }", "CRASH_ALL"}) {
    const std::string trace =
        run_and_trace(short_spec(fault("kind: " + kind + " duration_ms: 400", "at_ms: 0")));
    const size_t start = trace.find("ms  n3        starts");
    ASSERT_NE(start, std::string::npos) << kind;
    EXPECT_EQ(trace.substr(start - 8, 8), "400.000 ") << kind;
  }
}

// Runs a small simulation with `faults`. Returns the time at which node 2 restarts, in
// milliseconds, as the trace prints it.
std::string n2_restart_time(const std::string& faults) {
  const std::string trace = run_and_trace(short_spec(faults));
  const size_t first = trace.find("ms  n2        starts");
  const size_t again = trace.find("ms  n2        starts", first + 1);
  EXPECT_NE(again, std::string::npos) << faults;
  EXPECT_EQ(trace.find("ms  n2        starts", again + 1), std::string::npos) << faults;
  return again == std::string::npos ? "never" : trace.substr(again - 8, 8);
}

TEST(Faults, ANodeRestartsWhenTheLastOverlappingCrashEnds) {
  const std::string second = fault("kind: CRASH_ALL duration_ms: 100", "at_ms: 400");
  EXPECT_EQ(n2_restart_time(fault("kind: CRASH target { node: 2 } duration_ms: 500", "at_ms: 300") +
                            second),
            "800.000 ");
  EXPECT_EQ(n2_restart_time(fault("kind: KILL target { node: 2 } duration_ms: 150", "at_ms: 300") +
                            second),
            "500.000 ");
  EXPECT_EQ(n2_restart_time(fault("kind: CRASH_POINT point: BEFORE_WRITE target { node: 2 } "
                                  "duration_ms: 600",
                                  "at_ms: 300") +
                            second),
            "900.000 ");
}

TEST(Faults, ACrashPointStaysArmedAcrossAnotherCrashAndFiresOnce) {
  const RunResult result = run(
      short_spec(fault("kind: CRASH_POINT point: BEFORE_SYNC target { node: 2 } duration_ms: 600",
                       "at_ms: 310") +
                 fault("kind: CRASH_POINT point: AFTER_SYNC target { node: 2 } duration_ms: 600",
                       "at_ms: 310")));
  expect_ok(result);
  EXPECT_EQ(result.faults_fired[CRASH_POINT], 1u) << "both end while the first has it down";
  const RunResult longer = run(
      short_spec(fault("kind: CRASH_POINT point: BEFORE_SYNC target { node: 2 } duration_ms: 300",
                       "at_ms: 310") +
                 fault("kind: CRASH_POINT point: AFTER_SYNC target { node: 2 } duration_ms: 600",
                       "at_ms: 310")));
  expect_ok(longer);
  EXPECT_EQ(longer.faults_fired[CRASH_POINT], 2u);
}

TEST(Faults, ANodeResumesWhenTheLastOverlappingPauseEnds) {
  const std::string trace = run_and_trace(
      short_spec(fault("kind: PAUSE target { node: 2 } duration_ms: 200", "at_ms: 300") +
                 fault("kind: PAUSE target { node: 2 } duration_ms: 500", "at_ms: 400")));
  const size_t first_end = trace.find("ends: fault 1:");
  const size_t second_end = trace.find("ends: fault 2:");
  ASSERT_NE(first_end, std::string::npos);
  ASSERT_NE(second_end, std::string::npos);
  EXPECT_FALSE(contains(trace.substr(first_end, second_end - first_end), "ms  n2 "));
  EXPECT_TRUE(contains(trace.substr(second_end), "ms  n2 "));
}

TEST(Faults, AResumedNodeHandlesMessagesSentDuringThePause) {
  RunResult result;
  const std::string trace =
      run_and_trace(short_spec("params { nodes: 3 } " +
                               fault("kind: PAUSE target { role: LEADER } duration_ms: 600")),
                    &result);
  expect_ok(result);
  EXPECT_EQ(note_count(result, NoteKind::recovered), 3u) << "a pause is no restart";
  const size_t end = trace.find("ends: fault 1:");
  ASSERT_NE(end, std::string::npos);
  // When the pause ends, the old leader handles the messages that were sent during the pause. They
  // tell it that there is a new leader.
  EXPECT_TRUE(contains(trace.substr(end), "no longer leader"));
  EXPECT_EQ(note_count(result, NoteKind::became_leader), 2u);
}

TEST(Faults, ALeaderStepsDownIfItsClockJumpsFarAhead) {
  const RunResult result =
      run(short_spec(fault("kind: CLOCK_JUMP target { role: LEADER } by_ms: 5000")));
  expect_ok(result);
  EXPECT_EQ(note_count(result, NoteKind::stepped_down_no_quorum), 1u);
}

// For a node, a hanging disk looks like a very slow disk: calls do not fail, but they do not
// complete.
TEST(Faults, ALeaderNoticesThatItsDiskHasStalled) {
  const std::string trace =
      run_and_trace(short_spec(fault("kind: DISK_STALL target { role: LEADER } duration_ms: 700")));
  const size_t begin = trace.find("fault 1: hang the disk");
  const size_t end = trace.find("ends: fault 1:");
  ASSERT_NE(end, std::string::npos);
  const std::string during = trace.substr(begin, end - begin);
  EXPECT_TRUE(contains(during, "its disk has not synced in time")) << during;
}

TEST(Faults, AFailedSyncStopsTheNodeExactlyOnce) {
  for (const std::string role : {"LEADER", "FOLLOWER"}) {
    const RunSpec spec =
        short_spec(fault("kind: SYNC_FAILS target { role: " + role + " } duration_ms: 400"));
    const RunResult result = run(spec);
    expect_ok(result);
    EXPECT_EQ(result.faults_fired[SYNC_FAILS], 1u) << role;
    EXPECT_EQ(note_count(result, NoteKind::recovered), 4u) << role;
    EXPECT_TRUE(contains(run_and_trace(spec), "stops itself after an error"));
  }
}

// The simulator must restart a node that stops because of a disk error, even if the error arrives
// late, after the simulated fault has ended.
TEST(Faults, ANodeThatStopsAfterItsFaultHasEndedStartsAgain) {
  // The fault that makes a sync fail lasts 29 ms, but each sync takes 30 ms. So the node sees the
  // error, and stops, only after the fault has ended.
  const std::string trace = run_and_trace(
      short_spec("params { disk { sync_us_min: 30000 sync_us_max: 30000 } }" +
                 fault("kind: SYNC_FAILS target { node: 2 } duration_ms: 29", "at_ms: 800")));
  const size_t end = trace.find("ends: fault 1:");
  const size_t stop = trace.find("n2        stops itself after an error");
  ASSERT_NE(end, std::string::npos);
  ASSERT_NE(stop, std::string::npos);
  EXPECT_GT(stop, end) << "else it shows nothing";
  EXPECT_NE(trace.find("ms  n2        starts", stop), std::string::npos);
}

TEST(Faults, ALeaderWithAFullDiskStepsDownAndLaterRecovers) {
  const RunResult result =
      run(short_spec("params { disk { segment_bytes: 2048 } }" +
                     fault("kind: DISK_FULL target { role: LEADER } duration_ms: 1500")));
  expect_ok(result);
  EXPECT_EQ(result.faults_fired[DISK_FULL], 1u);
  EXPECT_GT(note_count(result, NoteKind::disk_full), 0u);
  EXPECT_GT(note_count(result, NoteKind::disk_has_room), 0u);
  EXPECT_GT(note_count(result, NoteKind::stepped_down_full_disk), 0u);
}

// The disks of both followers are full, but the leader's is not. Writes must be refused as "not
// applied", and reads must work.
TEST(Faults, AQuorumOfFullDisksBlocksWritesButNotReads) {
  for (int at_ms = 400; at_ms <= 600; at_ms += 50) {
    const RunResult result = run(short_spec(
        "params { duration_ms: 5000 disk { segment_bytes: 2048 } workload { clients: 6 "
        "get_percent: 50 redirect_percent: 100 attempt_timeout_ms: 100 operation_timeout_ms: 200 } "
        "} " +
        // A follower can free space by deleting old files. So fill its disk again every 10 ms,
        // before it can use that space.
        fault("kind: DISK_FULL target { role: FOLLOWER } target { role: RANDOM_FOLLOWER pick: 1 } "
              "duration_ms: 3000 times: 30 every_ms: 10",
              "at_ms: " + std::to_string(at_ms))));
    expect_ok(result);
    EXPECT_GE(note_count(result, NoteKind::disk_full), 2u);
    EXPECT_GE(note_count(result, NoteKind::follower_full), 2u);
    EXPECT_EQ(note_count(result, NoteKind::disk_has_room), note_count(result, NoteKind::disk_full));
    EXPECT_EQ(note_count(result, NoteKind::stepped_down_full_disk), 0u);
    uint64_t reads = 0;
    uint64_t refused = 0;
    uint64_t written_after = 0;
    for (const Operation& operation : result.history) {
      const int64_t begin_ms = operation.invoke_ns / 1'000'000;
      const bool ok = operation.status == Operation::Status::kOk;
      const bool write = operation.kind == Operation::Kind::kAdd;
      if (write && ok && begin_ms > 4200) ++written_after;
      if (begin_ms < 1500 || begin_ms > 2900) continue;
      if (!write && ok) ++reads;
      if (!write) continue;
      EXPECT_EQ(operation.status, Operation::Status::kFailed) << "an increment of " << begin_ms;
      ++refused;
    }
    EXPECT_GT(reads, 15u);
    EXPECT_GT(refused, 15u);
    // When the disks have space again, the cluster must continue without help.
    EXPECT_GT(written_after, 20u);
  }
}

std::string bit_rot_fault(int node, int at_ms, const std::string& more = "") {
  return fault("kind: BIT_ROT file: 'wal-' place: 2000 target { node: " + std::to_string(node) +
                   " } " + more,
               "at_ms: " + std::to_string(at_ms));
}

TEST(Damage, AMajorityOfNodesIsDamagedOnlyIfExplicitlyAllowed) {
  const RunResult spared =
      run(short_spec(bit_rot_fault(1, 800) + bit_rot_fault(2, 900) + bit_rot_fault(1, 1000)));
  expect_ok(spared);
  EXPECT_EQ(spared.faults_fired[BIT_ROT], 2u) << "both of n1";
  EXPECT_EQ(spared.faults_without_effect, 1u);
  const RunResult all = run(short_spec("params { faults { damage_majority: 1 } } " +
                                       bit_rot_fault(1, 800) + bit_rot_fault(2, 900)));
  EXPECT_EQ(all.faults_fired[BIT_ROT], 2u);
}

// The logs of all three nodes are damaged, one after the other. So later repairs must copy entries
// from nodes that were themselves repaired.
TEST(Damage, AllNodesAreRepairedWhenDamagedOneAfterAnother) {
  const std::string restart = "restart: true duration_ms: 100";
  const RunResult result =
      run(short_spec("params { duration_ms: 5000 } " + bit_rot_fault(1, 800, restart) +
                     bit_rot_fault(2, 2000, restart) + bit_rot_fault(3, 3500, restart)));
  expect_ok(result);
  EXPECT_EQ(result.faults_fired[BIT_ROT], 3u);
  EXPECT_EQ(note_count(result, NoteKind::repair_begun), 3u);
  EXPECT_EQ(note_count(result, NoteKind::repair_complete), 3u);
}

TEST(Damage, BitRotStartsNoRepairUntilTheDataIsRead) {
  const RunResult result = run(short_spec(bit_rot_fault(1, 800)));
  expect_ok(result);
  EXPECT_EQ(note_count(result, NoteKind::repair_begun), 0u);
}

TEST(Damage, AWipedNodeIsRepaired) {
  const RunResult result =
      run(short_spec(fault("kind: WIPE target { node: 2 } duration_ms: 200", "at_ms: 800")));
  expect_ok(result);
  EXPECT_EQ(note_count(result, NoteKind::repair_complete), 1u);
}

// Node 3 votes for itself, but loses its disk before any other node hears of this vote. Later, it
// votes for node 2 in the same term. This is safe, because the first vote can never be counted.
TEST(Damage, ACandidateThatLosesItsDiskBeforeAnybodyHearsOfItMayVoteAgain) {
  const std::string sent = "when { note { name: 'transfer_sent' } }";
  RunResult result;
  const std::string trace =
      // n3 becomes a candidate and votes for itself.
      run_and_trace(
          short_spec(
              "params { duration_ms: 3000 } " + fault("kind: TRANSFER target { node: 3 }") +
              // n3's vote requests are lost, so no other node learns of term 2.
              fault("kind: ONE_WAY target { node: 3 } duration_ms: 60", sent) +
              // Wipe n3's disk, so that n3 forgets its vote. The current leader then restores
              // n3's log.
              fault("kind: WIPE target { node: 3 } duration_ms: 100", sent + " after_ms: 20") +
              // Transfer leadership to n2. This makes n2 start an election for term 2, in
              // which n3 votes for n2.
              fault("kind: TRANSFER target { node: 2 }",
                    "when { note { name: 'follower_whole' } } after_ms: 500")),
          &result);
  expect_ok(result);
  EXPECT_TRUE(contains(trace, "n3        from n1: campaign now: term 1"));
  EXPECT_TRUE(contains(trace, "n3        from n2: vote request (leadership transfer): term 2"));
  EXPECT_TRUE(contains(trace, "vote for n2 granted in term 2"));
}

TEST(Damage, ANodeRestoredFromAnOldDiskCopyIsRepaired) {
  const RunResult result =
      run(short_spec(fault("kind: OLD_COPY target { node: 2 } duration_ms: 600", "at_ms: 800")));
  expect_ok(result);
  EXPECT_EQ(result.faults_fired[OLD_COPY], 1u);
  EXPECT_EQ(note_count(result, NoteKind::repair_complete), 1u);
}

TEST(Damage, ANodeRestartsEvenIfItsOldCopyIsGone) {
  const RunResult result = run(short_spec(
      fault("kind: OLD_COPY target { node: 2 } duration_ms: 600", "at_ms: 400") +
      fault("kind: NEW_DISK target { node: 2 } period_ms: 50 duration_ms: 100", "at_ms: 700") +
      fault("kind: KILL target { node: 2 } duration_ms: 10", "at_ms: 1200")));
  expect_ok(result);
  EXPECT_EQ(result.faults_fired[NEW_DISK], 1u);
  EXPECT_EQ(result.faults_fired[KILL], 1u) << "only a running node can be killed";
}

// The node does not notice that its disk has lost a write. But the leader notices that entries are
// missing.
TEST(Damage, ALostWriteIsNoticedByTheLeader) {
  const RunResult result = run(short_spec(
      fault("kind: LOST_WRITE target { role: FOLLOWER } duration_ms: 20 times: 5 every_ms: 150",
            "at_ms: 800")));
  expect_ok(result);
  EXPECT_EQ(note_count(result, NoteKind::repair_begun), 0u);
  EXPECT_GE(note_count(result, NoteKind::follower_lost_entries), 1u);
}

TEST(Administration, ATransferMovesLeadership) {
  const std::string to_follower = fault("kind: TRANSFER target { role: FOLLOWER }", "at_ms: 800");
  const RunResult result = run(short_spec(to_follower));
  expect_ok(result);
  EXPECT_EQ(result.faults_fired[TRANSFER], 1u);
  EXPECT_EQ(note_count(result, NoteKind::transfer_received), 1u);
  EXPECT_GE(note_count(result, NoteKind::became_leader), 2u);
  EXPECT_EQ(note_count(result, NoteKind::request_lost_leadership), 0u)
      << "nothing was left waiting";
}

TEST(Administration, RepeatedTransfersMoveLeadershipBackAndForth) {
  const RunResult result = run(short_spec(
      fault("kind: TRANSFER target { node: 1 } target { node: 2 } period_ms: 50 duration_ms: 600",
            "at_ms: 700")));
  expect_ok(result);
  EXPECT_EQ(result.faults_fired[TRANSFER], 1u);
  EXPECT_GE(note_count(result, NoteKind::transfer_received), 5u);
}

TEST(Administration, ANodeWithANewDiskReturnsAsANewMember) {
  RunResult result;
  const std::string trace = run_and_trace(
      short_spec("params { duration_ms: 3000 } healed: 1 healed: 2 healed: 3 " +
                 fault("kind: NEW_DISK target { role: FOLLOWER } period_ms: 50 duration_ms: 1500",
                       "at_ms: 800")),
      &result);
  expect_ok(result);
  EXPECT_EQ(note_count(result, NoteKind::repair_begun), 0u) << "this is no repair, but a new node";
  EXPECT_TRUE(contains(trace, "a new node begins with an empty one"));
  // Replacing a node takes three changes of the members: remove the old node, add the new one as a
  // learner, and make it a voter.
  EXPECT_EQ(result.member_changes.committed, 3u);
  EXPECT_EQ(result.member_changes.rolled_back + result.member_changes.abandoned, 0u);
}

TEST(Administration, AChangeThatALeaderCannotCommitIsRolledBack) {
  const RunResult result = run(short_spec(
      "params { nodes: 4 spares: 1 duration_ms: 3000 } " +
      fault("kind: ISOLATE_LEADER target { role: LEADER } duration_ms: 1000", "at_ms: 800") +
      fault("kind: CHANGE_MEMBERS target { node: 1 } target { node: 2 } target { node: 4 } "
            "period_ms: 10 duration_ms: 100",
            "at_ms: 800")));
  expect_ok(result);
  EXPECT_EQ(result.member_changes.rolled_back, 1u);
}

TEST(Cuts, AFalseAlarmDoesNotReplaceTheLeader) {
  const RunResult result = run(short_spec(
      fault("kind: FALSE_ALARM target { role: LEADER } peer { role: FOLLOWER } times: 10 "
            "every_ms: 50",
            "at_ms: 700")));
  expect_ok(result);
  EXPECT_GE(note_count(result, NoteKind::leader_gone), 5u);
  EXPECT_EQ(note_count(result, NoteKind::became_leader), 1u);
}

TEST(Administration, ATransferToTheLeaderItselfDoesNothing) {
  const RunResult result =
      run(short_spec(fault("kind: TRANSFER target { role: SUBJECT }",
                           "when { note { name: 'became_leader' } } after_ms: 50") +
                     fault("kind: CRASH target { node: 1 } duration_ms: 100", "at_ms: 900")));
  expect_ok(result);
  EXPECT_EQ(result.faults_without_effect, 1u);
}

TEST(Administration, ASnapshotIsTakenWhenAskedFor) {
  const std::string crash = fault("kind: CRASH target { node: 1 } duration_ms: 100", "at_ms: 900");
  const RunResult unasked = run(short_spec(crash));
  expect_ok(unasked);
  EXPECT_EQ(note_count(unasked, NoteKind::snapshot_saved), 0u);
  const std::string of_two =
      fault("kind: TAKE_SNAPSHOT target { node: 2 } target { node: 3 }", "at_ms: 800");
  const RunResult asked = run(short_spec(of_two + crash));
  expect_ok(asked);
  EXPECT_EQ(asked.faults_fired[TAKE_SNAPSHOT], 1u);
  EXPECT_EQ(note_count(asked, NoteKind::snapshot_saved), 2u);
}

TEST(Administration, ASnapshotRequestToACrashedNodeDoesNothing) {
  const RunResult result =
      run(short_spec(fault("kind: CRASH target { node: 1 } duration_ms: 300", "at_ms: 700") +
                     fault("kind: TAKE_SNAPSHOT target { node: 1 }", "at_ms: 800")));
  expect_ok(result);
  EXPECT_EQ(result.faults_without_effect, 1u);
  EXPECT_EQ(note_count(result, NoteKind::snapshot_saved), 0u);
}

TEST(Faults, TriggersWithADeadlineGiveUp) {
  const RunResult result = run(short_spec(
      fault("kind: CRASH target { node: 1 }", "when { committed: 40 } deadline_ms: 100") +
      fault("kind: CRASH target { node: 1 } duration_ms: 100", "at_ms: 700")));
  expect_ok(result);
  EXPECT_EQ(result.faults_fired[CRASH], 1u);
  EXPECT_EQ(result.faults_without_effect, 1u);
}

// ---- which links are cut by a fault

// Returns true if the trace shows that `to` handles a message from `from` while the fault lasts.
bool hears_during_fault(const std::string& trace, int to, int from) {
  size_t line = trace.find("fault 1: ");
  const size_t end = trace.find("ends: fault 1:");
  EXPECT_NE(line, std::string::npos);
  EXPECT_NE(end, std::string::npos);
  const std::string receiver = "ms  n" + std::to_string(to) + " ";
  const std::string sender = " from n" + std::to_string(from) + ": ";
  while ((line = trace.find('\n', line)) < end) {
    const std::string text = trace.substr(line + 1, trace.find('\n', line + 1) - line - 1);
    if (contains(text, receiver) && contains(text, sender)) return true;
    ++line;
  }
  return false;
}

// Runs a cluster with a network fault that lasts one second, and returns the trace. `fields` gives
// the fault's kind and targets.
std::string cut_trace(const std::string& fields, int nodes) {
  // Add five busy clients, so that the nodes keep sending messages. Without traffic, the trace
  // would not show which links work.
  return run_and_trace(
      short_spec("params { nodes: " + std::to_string(nodes) +
                 " duration_ms: 2500 workload { clients: 5 think_us_max: 10000 } } "
                 "fault { kind: " +
                 fields + " trigger { at_ms: 900 } duration_ms: 1000 } " +
                 // This makes n1 reach its election timeout first and become the leader.
                 fault("kind: CLOCK_JUMP target { node: 1 } by_ms: 1000", "at_ms: 20")));
}

TEST(Cuts, AOneWayCutBlocksOnlyOneDirection) {
  const std::string trace = cut_trace("ONE_WAY target { node: 2 } peer { node: 1 }", 3);
  EXPECT_TRUE(hears_during_fault(trace, 2, 1));
  EXPECT_FALSE(hears_during_fault(trace, 1, 2));
  EXPECT_TRUE(hears_during_fault(trace, 1, 3));
}

TEST(Cuts, APartitionBlocksBothDirections) {
  const std::string trace = cut_trace("PARTITION target { node: 3 }", 3);
  EXPECT_FALSE(hears_during_fault(trace, 3, 1));
  EXPECT_FALSE(hears_during_fault(trace, 1, 3));
  EXPECT_FALSE(hears_during_fault(trace, 2, 3));
  EXPECT_TRUE(hears_during_fault(trace, 2, 1));
}

TEST(Cuts, OnlyTheBridgeHearsBothSides) {
  const std::string trace =
      cut_trace("BRIDGE target { node: 3 } peer { node: 1 } peer { node: 2 }", 5);
  EXPECT_TRUE(hears_during_fault(trace, 2, 1));
  EXPECT_TRUE(hears_during_fault(trace, 3, 1));
  EXPECT_TRUE(hears_during_fault(trace, 3, 4) || hears_during_fault(trace, 3, 5));
  for (const int far : {4, 5}) {
    for (const int near : {1, 2}) {
      EXPECT_FALSE(hears_during_fault(trace, far, near));
      EXPECT_FALSE(hears_during_fault(trace, near, far));
    }
  }
}

TEST(Cuts, InARingOnlyNeighboursHearEachOther) {
  const std::string trace = cut_trace("RING", 5);
  EXPECT_TRUE(hears_during_fault(trace, 2, 1));
  EXPECT_TRUE(hears_during_fault(trace, 5, 1));
  EXPECT_FALSE(hears_during_fault(trace, 3, 1));
  EXPECT_FALSE(hears_during_fault(trace, 4, 1));
  EXPECT_FALSE(hears_during_fault(trace, 5, 3));
}

TEST(Cuts, ShortFlapsLoseMessagesButCauseNoElectionTimeout) {
  RunResult result;
  const RunSpec spec = short_spec(
      fault("kind: CLOCK_JUMP target { node: 1 } by_ms: 1000", "at_ms: 20") +
      fault("kind: FLAP target { node: 3 } period_ms: 100 duration_ms: 950", "at_ms: 500"));
  expect_ok(run(spec));
  const RunResult steady =
      run(short_spec(fault("kind: PARTITION target { node: 3 } duration_ms: 950", "at_ms: 500")));
  // Expect more than one timeout: one starts the first election, and n3 also times out because it
  // is cut off for 950 ms.
  EXPECT_GT(note_count(steady, NoteKind::election_timeout), 1u);
  // The only timeout is the one that starts the first election. Outages of 100 ms are too short to
  // cause another.
  EXPECT_EQ(note_count(run(spec), NoteKind::election_timeout), 1u);
  EXPECT_GT(note_count(run(spec), NoteKind::probing), 0u);
}

TEST(Cuts, ANodeStaysCutOffUntilTheLastPartitionEnds) {
  // Two overlapping faults cut off the same node. When the first fault ends, the node must stay cut
  // off until the second fault ends.
  const std::string trace = run_and_trace(
      short_spec("params { duration_ms: 2500 } " +
                 fault("id: 1 kind: PARTITION target { node: 3 } duration_ms: 400", "at_ms: 800") +
                 fault("id: 2 kind: PARTITION target { node: 3 } duration_ms: 900", "at_ms: 900")));
  const size_t first_end = trace.find("ends: fault 1:");
  const size_t second_end = trace.find("ends: fault 2:");
  ASSERT_LT(first_end, second_end);
  const std::string between = trace.substr(first_end, second_end - first_end);
  EXPECT_FALSE(contains(between, " from n3: "));
  EXPECT_TRUE(contains(trace.substr(second_end), " from n3: "));
}

TEST(LocalReads, EveryNodeAnswersFromItsOwnState) {
  const RunResult result = run(short_spec("params { workload { local_read_ms: 10 } }"));
  expect_ok(result);
  // Each node has a local client that reads directly from it. In the history, local clients have
  // higher numbers than all other clients. Count the reads of each local client.
  std::map<uint64_t, size_t> reads;
  for (const Operation& operation : result.history) {
    if (client_of_lane(operation.client) > calm_params().workload().clients()) {
      ++reads[operation.client];
    }
  }
  ASSERT_EQ(reads.size(), 3u);
  for (const auto& [lane, count] : reads) EXPECT_GT(count, 50u) << "lane " << lane;
}

// Before a follower answers a read, it checks with the leader that it is up to date. This must take
// a single round trip, without waiting for the next heartbeat.
TEST(LocalReads, TheirLatencyDoesNotDependOnTheHeartbeat) {
  // The longest round trip, in nanoseconds. A message takes at most 1 ms in each direction.
  constexpr int64_t kRoundTripMax = 2'000'000;
  for (const int heartbeat_ms : {50, 500, 5000}) {
    const RunResult result = run(short_spec(fmt::format(R"(
        params {{ duration_ms: 40000 raft {{ heartbeat_ms: {} election_timeout_ms: 10000 }}
                 workload {{ local_read_ms: 20 }} }})",
                                                        heartbeat_ms)));
    expect_ok(result);
    const uint64_t leader_lane =
        static_cast<uint64_t>(calm_params().workload().clients() + 1) * kLanesPerClient +
        result.leader_at_safety_end.value();
    std::vector<int64_t> latencies;
    for (const Operation& operation : result.history) {
      const bool local = client_of_lane(operation.client) > calm_params().workload().clients();
      if (!local || operation.client == leader_lane) continue;
      latencies.push_back(*operation.return_ns - operation.invoke_ns);
    }
    ASSERT_GT(latencies.size(), 500u);
    std::sort(latencies.begin(), latencies.end());
    const int64_t p99 = latencies[latencies.size() * 99 / 100];
    EXPECT_LE(p99, kRoundTripMax) << "with a heartbeat every " << heartbeat_ms << " ms";
    RecordProperty(fmt::format("p99_us_at_{}_ms", heartbeat_ms), static_cast<int>(p99 / 1000));
  }
}

// Before a leader transfers leadership, it checks that the target node has all of its entries. A
// node that has just received a snapshot may have these entries only in the snapshot, and not in
// its log. The transfer must still work.
TEST(Transfer, MayFollowRightAfterASnapshot) {
  // Node 4 falls behind, catches up through a snapshot, and is then asked to become the leader.
  const RunResult result = run(short_spec(R"(
      params { nodes: 4 steady_ms: 1 raft { snapshot_bytes: 30 kept_log_bytes: 0 }
               workload { clients: 1 } }
      fault { kind: PARTITION trigger { at_ms: 375 } duration_ms: 10 sent_arrive: true
              target { node: 1 } target { node: 2 } target { node: 3 } clients: false }
      fault { kind: TRANSFER trigger { at_ms: 400 } target { node: 4 } }
      operation { client: 0 at_us: 375000 counter: "c0" add: 10 })"));
  expect_ok(result);
  EXPECT_GT(note_count(result, NoteKind::snapshot_installed), 0u);
  EXPECT_GT(note_count(result, NoteKind::transfer_sent), 0u);
}

TEST(Sessions, ClientsResumeTheirSessionsAfterARestart) {
  const RunResult result = run(short_spec("params { workload { resumed_percent: 100 } }"));
  expect_ok(result);
  // Check that the test has reached the interesting case: restarted clients have repeated
  // increments that the cluster had already executed.
  EXPECT_GT(note_count(result, NoteKind::retry_answered_from_session), 20u);
  EXPECT_EQ(result.ops.unknown, 0u);
}

TEST(Sessions, ClientsThatLeaveCloseTheirSessionsAndOpenNewOnes) {
  RunResult result;
  const std::string trace =
      run_and_trace(short_spec("params { workload { clients: 1 leave_percent: 50 } }"), &result);
  expect_ok(result);
  EXPECT_TRUE(contains(trace, "asks n1: close session") ||
              contains(trace, "asks n2: close session") ||
              contains(trace, "asks n3: close session"));
  EXPECT_EQ(note_count(result, NoteKind::session_unknown), 0u);
}

TEST(Transfer, TargetingTheLeaderLetsItChooseItsSuccessor) {
  const RunResult result = run(short_spec(fault("kind: TRANSFER target { role: LEADER }")));
  expect_ok(result);
  EXPECT_EQ(note_count(result, NoteKind::transfer_sent), 1u);
}

TEST(Cuts, AnIsolatedLeaderCanAlsoBeCutOffFromClients) {
  const std::string fields = "kind: ISOLATE_LEADER target { role: LEADER } duration_ms: 600";
  const RunResult reached = run(short_spec(fault(fields)));
  const RunResult cut = run(short_spec(fault(fields + " clients: true")));
  expect_ok(reached);
  expect_ok(cut);
  EXPECT_EQ(note_count(cut, NoteKind::request_refused_redirect), 0u);
  EXPECT_NE(reached.digest, cut.digest);
}

TEST(Plan, EventTriggeredFaultsFireWithinTheirTimeWindow) {
  size_t aimed = 0;
  size_t fired_count = 0;
  for (uint64_t seed = 1; seed <= effort(200); ++seed) {
    RunSpec spec = swarm_spec(seed, {"faults.aimed_percent=100"});
    spec.record = true;
    const RunResult result = run(spec);
    expect_ok(result);
    for (size_t i = 0; i < spec.plan.size(); ++i) {
      const Trigger& trigger = spec.plan[i].trigger();
      const int64_t begun_ns = result.record.begun_ns(static_cast<int>(i));
      // This test is only about faults that wait for an event (`when`) and have a deadline. Skip
      // all others.
      if (!trigger.has_when() || !trigger.has_deadline_ms()) continue;
      ++aimed;
      if (begun_ns < 0) continue;
      ++fired_count;
      EXPECT_GE(begun_ns, trigger.from_ms() * 1'000'000);
      EXPECT_LE(begun_ns, (trigger.deadline_ms() + trigger.after_ms()) * 1'000'000);
    }
  }
  EXPECT_GT(fired_count * 10, aimed) << "many kinds of notes are rare";
}

TEST(Plan, SomeRunsCutOffOneLeaderAfterTheOther) {
  size_t runs = 0;
  size_t leaders = 0;
  for (uint64_t seed = 1; seed <= effort(400); ++seed) {
    const RunSpec spec = swarm_spec(seed);
    const auto isolations =
        std::count_if(spec.plan.begin(), spec.plan.end(), [](const Fault& fault) {
          return fault.kind() == ISOLATE_LEADER && fault.trigger().has_when();
        });
    // Skip this run in two cases:
    // - It isolates the leader fewer than ten times.
    // - It has more than one other fault. We allow one, because the simulator may add a crash to
    //   guarantee that some fault happens.
    if (isolations < 10 || isolations + 1 < std::ssize(spec.plan)) continue;
    const RunResult result = run(spec);
    expect_ok(result);
    ++runs;
    leaders += note_count(result, NoteKind::became_leader);
  }
  EXPECT_GT(runs, 0u);
  EXPECT_GT(leaders, 5 * runs);
}

TEST(Liveness, HealsAllNodesInSomeRunsAndAQuorumInOthers) {
  std::map<size_t, size_t> runs;
  for (uint64_t seed = 1; seed <= 100; ++seed) ++runs[draw_healed(seed, calm_params()).size()];
  EXPECT_GT(runs[3], 30u);
  EXPECT_GT(runs[2], 30u);
  EXPECT_EQ(runs[2] + runs[3], 100u);
}

TEST(Liveness, SilentEndKeepsClientsAwayUntilTheNodesConverge) {
  RunResult result;
  const std::string trace = run_and_trace(
      short_spec("healed: 1 healed: 2 healed: 3 params { workload { silent_end: true } }" +
                 fault("kind: PARTITION target { node: 1 }", "at_ms: 600")),
      &result);
  expect_ok(result);
  const size_t phase =
      trace.find("all faults are over for n1, n2, n3; they must reach the same state");
  const size_t equal =
      trace.find("the healed nodes have the same state; clients can reach them again");
  const size_t serve = trace.find("the healed nodes answered the test command");
  ASSERT_NE(phase, std::string::npos);
  ASSERT_LT(phase, equal);
  ASSERT_LT(equal, serve);
  EXPECT_FALSE(contains(trace.substr(phase, equal - phase), ": answer"));  // received or lost
}

TEST(Liveness, TheHealedNodesServeWhileTheRestIsFrozen) {
  const std::string trace = run_and_trace(short_spec(
      "healed: 1 healed: 3 " + fault("kind: PARTITION target { node: 1 }", "at_ms: 600")));
  const size_t phase = trace.find("all faults are over for n1, n3");
  ASSERT_NE(phase, std::string::npos);
  EXPECT_FALSE(contains(trace.substr(phase), "ms  n2 "));
  EXPECT_TRUE(contains(trace.substr(phase), "the healed nodes answered the test command"));
}

}  // namespace
}  // namespace tally::sim
