// Tests Raft against moves that rapidcheck generates and shrinks, and the Raft level itself.
#include <gtest/gtest.h>
#include <rapidcheck.h>

#include <filesystem>
#include <fstream>
#include <ostream>
#include <set>
#include <sstream>
#include <stdexcept>
#include <string>
#include <vector>

#include "sim/explain/explain.h"
#include "sim/plan/levels.h"
#include "sim/replay/scenario.h"
#include "sim/shrink/shrink.h"
#include "sim/tally/adversary/draw_moves.h"
#include "sim/tally/tally_subject.h"
#include "sim/workload/workload.h"
#include "tests/support/effort.h"
#include "tests/support/surroundings.h"

namespace tally::sim {

// rapidcheck finds this function through the type of its argument.
void showValue(const std::vector<Move>& moves, std::ostream& out) {  // NOLINT
  for (const Move& move : moves) out << "\nmove { " << move.ShortDebugString() << " }";
}

namespace {

const Subject& counter_subject() {
  static const Subject subject = tally_subject(built_in_requests());
  return subject;
}

std::string spec_error(const std::string& text, RunSpec& spec, uint64_t seed = 1) {
  Scenario scenario;
  const std::string error = parse_scenario(text, "test", scenario);
  return error.empty() ? make_run_spec(counter_subject(), scenario, seed, {}, spec) : error;
}

RunSpec spec_of(const std::string& text, uint64_t seed = 1) {
  RunSpec spec;
  EXPECT_EQ(spec_error(text, spec, seed), "");
  return spec;
}

RunSpec random_spec(uint64_t seed) { return spec_of("swarm: true params { level: RAFT }", seed); }

// A failed CHECK becomes a violation, as in a sweep.
RunResult run_to_verdict(World& world) {
  const CheckHandler before =
      set_check_handler([](const std::string& message) { throw std::logic_error(message); });
  RunResult result;
  try {
    result = world.run();
  } catch (const std::logic_error& failed) {
    result = world.result_of_failed_check(failed.what());
  }
  set_check_handler(before);
  return result;
}

std::string story_of(RunSpec spec) {
  spec.explain = true;
  World world(spec);
  const RunResult result = run_to_verdict(world);
  return explain_text(spec, result, world.story(), 60);
}

uint64_t count_of(NoteKind note, const RunResult& result) {
  return result.notes[static_cast<size_t>(note)];
}

// Removes ever smaller groups of moves, and then shortens each RUN.
rc::Seq<std::vector<Move>> simpler_moves(const std::vector<Move>& moves) {
  std::vector<std::pair<size_t, size_t>> cuts;  // the first move, and how many go
  for (size_t width = moves.size() / 2; width > 0; width /= 2) {
    for (size_t first = 0; first + width <= moves.size(); first += width)
      cuts.emplace_back(first, width);
  }
  for (size_t i = 0; i < moves.size(); ++i) {
    if (moves[i].kind() == Move::RUN && moves[i].count() > 1) cuts.emplace_back(i, 0);
  }
  return rc::seq::map(rc::seq::fromContainer(cuts), [=](const std::pair<size_t, size_t>& cut) {
    std::vector<Move> rest = moves;
    const auto first = rest.begin() + static_cast<ptrdiff_t>(cut.first);
    if (cut.second == 0) first->set_count(first->count() * 3 / 4);
    rest.erase(first, first + static_cast<ptrdiff_t>(cut.second));
    return rest;
  });
}

rc::Gen<std::vector<Move>> moves_for(const RunSpec& spec) {
  const auto phases = rc::gen::container<std::vector<uint32_t>>(
      rc::gen::resize(100, rc::gen::arbitrary<uint32_t>()));
  return [=, seed = spec.seed, params = spec.params](const rc::Random& random, int size) {
    std::vector<Move> moves;
    for (const uint32_t phase : phases(random, size).value())
      draw_phase(seed, phase, params, moves);
    return rc::shrinkable::shrinkRecur(std::move(moves), &simpler_moves);
  };
}

// rapidcheck repeats its hundred cases in each check, so `batch` tells the checks apart.
RunSpec generated_spec(uint64_t batch) {
  const uint64_t seed = *rc::gen::noShrink(rc::gen::resize(100, rc::gen::arbitrary<uint32_t>()));
  RunSpec spec = random_spec(batch << 32 | seed);
  spec.moves = *moves_for(spec);
  return spec;
}

// A failure prints the story of the shrunk run, and the scenario that repeats it.
TEST(RaftProperty, AllLemmasHoldAndAQuorumRecovers) {
  for (uint64_t batch = 0; batch < effort(20); ++batch) {
    ASSERT_TRUE(rc::check([&] {
      const RunSpec spec = generated_spec(batch);
      World world(spec);
      if (run_to_verdict(world).is_ok()) return;
      RC_FAIL(story_of(spec) + "\n" + scenario_text(explicit_scenario(spec)));
    }));
  }
}

TEST(RaftProperty, RapidcheckFindsAndShrinksAFalseClaim) {
  size_t move_count = 0;
  EXPECT_FALSE(rc::check([&] {
    const RunSpec spec = generated_spec(0);
    if (count_of(NoteKind::committed, run(spec)) < 10) return;
    move_count = spec.moves.size();
    RC_FAIL("as expected, the nodes commit ten times");
  }));
  EXPECT_LE(move_count, 15U);
}

TEST(RaftLevel, RandomRunsMakeEveryMoveAndReachEveryNoteOfRaft) {
  std::set<int> kinds;
  std::vector<uint64_t> notes(kNoteCount);
  for (uint64_t seed = 1; seed <= 1500; ++seed) {
    RunSpec spec = random_spec(seed);
    spec.record = true;
    const RunResult result = run(spec);
    for (const Move& move : result.record.move()) kinds.insert(move.kind());
    for (size_t i = 0; i < kNoteCount; ++i) notes[i] += result.notes[i];
  }
  for (int kind = Move::Kind_MIN; kind < Move::RUN; ++kind) {
    EXPECT_EQ(kinds.contains(kind), Move::Kind_IsValid(kind)) << kind;
  }
  for (const NoteKind note : counter_subject().raft_level->notes) {
    if (note == NoteKind::snapshot_abandoned) continue;  // one run in thousands has it
    EXPECT_GT(notes[static_cast<size_t>(note)], 0U) << kNoteNames[static_cast<size_t>(note)];
  }
}

TEST(RaftLevel, TheRecordedMovesGiveTheSameRun) {
  for (uint64_t seed = 1; seed <= effort(300); ++seed) {
    RunSpec spec = random_spec(seed);
    spec.record = true;
    const RunResult first = run(spec);
    spec.moves.assign(first.record.move().begin(), first.record.move().end());
    EXPECT_EQ(run(spec).digest, first.digest) << seed;
  }
}

TEST(RaftLevel, TellingARunDoesNotChangeIt) {
  for (uint64_t seed = 1; seed <= 20; ++seed) {
    RunSpec spec = random_spec(seed);
    const uint64_t digest = run(spec).digest;
    spec.explain = spec.keeps_chronicle = true;
    EXPECT_EQ(run(spec).digest, digest) << seed;
  }
}

TEST(RaftLevel, EveryDrawnPlanIsAValidScenario) {
  for (uint64_t seed = 1; seed <= 100; ++seed) {
    const RunSpec spec = random_spec(seed);
    EXPECT_EQ(spec_of(scenario_text(explicit_scenario(spec)), seed).moves.size(),
              spec.moves.size());
  }
}

TEST(RaftLevel, TheKeptScenariosPass) {
  int count = 0;
  for (const auto& file : std::filesystem::directory_iterator(source_path("tests/scenarios"))) {
    if (file.path().extension() != ".txtpb") continue;
    std::ostringstream text;
    text << std::ifstream(file.path()).rdbuf();
    Scenario scenario;
    ASSERT_EQ(parse_scenario(text.str(), file.path().string(), scenario), "");
    if (scenario.move().empty()) continue;
    ++count;
    World world(
        spec_of(text.str(), scenario.has_seed() ? static_cast<uint64_t>(scenario.seed()) : 1));
    RunResult result = run_to_verdict(world);
    apply_expectations(scenario, result);
    EXPECT_TRUE(result.is_ok()) << file.path() << ": " << fingerprint(result);
  }
  EXPECT_GT(count, 0);
}

TEST(RaftLevel, ARunNamesTheMovesThatHadNoEffect) {
  RunSpec spec =
      spec_of("move { kind: HEAL } move { kind: START node: 1 } move { kind: READ node: 1 }");
  spec.keeps_chronicle = true;
  EXPECT_TRUE(run(spec).remarks.contains("no effect: move 2"));
  spec = spec_of("move { kind: RUN count: 2 until: 'committed' }");
  spec.keeps_chronicle = true;
  EXPECT_TRUE(run(spec).remarks.contains("ended before its note: move 1"));
}

TEST(RaftLevel, OnlyHighSeedsChooseIt) {
  const std::string any = "swarm: true params { level: ANY }";
  EXPECT_FALSE(is_raft_level(spec_of(any, kFirstRaftSeed - 1).params));
  EXPECT_TRUE(is_raft_level(spec_of(any, kFirstRaftSeed).params));
  EXPECT_FALSE(is_raft_level(spec_of("swarm: true params { level: NODE }", kFirstRaftSeed).params));
  EXPECT_LT(first_raft_seed_of(69'999'999'999) + kRaftRunsPerSeed, uint64_t{1} << 53);
}

TEST(RaftLevel, DamageSparesAQuorum) {
  const RunResult result = run(spec_of(R"(
      move { kind: RUN count: 60 }
      move { kind: DAMAGE node: 1 }
      move { kind: DAMAGE node: 2 })"));
  EXPECT_TRUE(result.is_ok());
  EXPECT_EQ(count_of(NoteKind::repair_complete, result), 1U);
  EXPECT_EQ(result.excuses.at(std::string(excuse::kDamageSparesQuorum)), 1U);
}

TEST(RaftLevel, SlowLinksDelayEachMessageAfterHealing) {
  const RunResult fast = run(spec_of("move { kind: HEAL }"));
  const RunResult slow =
      run(spec_of("params { network { latency_us_max: 200000 } } move { kind: HEAL }"));
  EXPECT_TRUE(slow.is_ok());
  EXPECT_GE(slow.first_leader_ms, fast.first_leader_ms + 4 * int64_t{190});
}

TEST(RaftLevel, AWrongScenarioIsRefusedWithItsCause) {
  const std::pair<const char*, const char*> cases[] = {
      {"move { node: 1 }", "move 1 needs the field kind"},
      {"move { kind: READ }", "move 1 needs the field node or role"},
      {"move { kind: HEAL } move { kind: CUT peer: 4 }", "move 2 names node 4"},
      {"move { kind: RUN }", "needs a count"},
      {"move { kind: RUN count: 1 until: 'lunch' }", "unknown note"},
      {"move { kind: CHANGE node: 1 voter: [1, 2] learner: 2 }", "a member twice"},
      {"move { kind: READ role: FOLLOWER }", "LEADER or SUBJECT"},
      {"move { kind: PROPOSE node: 1 count: 5 }", "count, which means nothing"},
      {"params { level: RAFT raft { heartbeat_ms: 5 } }", "at least 100"},
      {"params { level: RAFT raft { election_timeout_ms: 2000 } }", "always 1000"},
      {"params { level: RAFT nodes: 6 }", "at most 5"},
      {"params { level: RAFT } fault { kind: CRASH trigger { at_ms: 1 } }", "moves in place of"},
      {"params { level: RAFT } operation { request: 'get a' }", "neither operations nor noise"},
      {"params { level: NODE } move { kind: HEAL }", "the level 'raft'"}};
  for (const auto& [text, expected] : cases) {
    RunSpec spec;
    const std::string error = spec_error(text, spec);
    EXPECT_NE(error.find(expected), std::string::npos) << text << ": " << error;
  }
}

// A lease needs honest clocks, so this is a true violation of the unchanged Raft.
constexpr const char* kWrongClock = R"(
    params { raft { lease_ms: 1000 } }
    move { kind: TIMEOUT node: 1 }
    move { kind: RUN count: 99 until: "committed" }
    move { kind: PROPOSE node: 1 }
    move { kind: RUN count: 8 }
    move { kind: FORWARD node: 3 }
    move { kind: CUT node: 1 }
    move { kind: PAUSE node: 1 }
    move { kind: GONE node: 3 }
    move { kind: JUMP node: 2 }
    move { kind: TIMEOUT node: 2 }
    move { kind: RUN count: 99 until: "became_leader" }
    move { kind: RUN count: 4 }
    move { kind: READ node: 1 })";

TEST(RaftLevel, AFailureShrinksToSingleStepsAndIsToldWithTheLogs) {
  ShrinkHooks hooks;
  hooks.run = [](const std::vector<RunSpec>& specs, const RunSpec* /*base*/) {
    return std::vector<RunResult>{run(specs.front())};
  };
  const ShrinkResult shrunk = shrink(spec_of(kWrongClock), "", hooks);
  ASSERT_EQ(shrunk.error, "");
  EXPECT_TRUE(shrunk.after.violates(Oracle::kReads));
  EXPECT_LT(shrunk.after.event_count, shrunk.before.event_count);
  for (const Move& move : shrunk.spec.moves) EXPECT_LT(move.kind(), Move::RUN);

  const RunSpec kept = spec_of(shrunken_scenario_text(shrunk, "kept", "a test"), shrunk.spec.seed);
  EXPECT_EQ(run(kept).digest, shrunk.after.digest);
  const std::string story = story_of(kept);
  for (const char* words : {"vote request, term 2: log ends at", "leader, term 1, vote n",
                            "log of terms 1 2", "the nodes at the end"}) {
    EXPECT_NE(story.find(words), std::string::npos) << words << "\n" << story;
  }
}

}  // namespace
}  // namespace tally::sim
