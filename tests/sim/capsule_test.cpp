// Tests capsules, the files in which tallysim saves a failing run so that it can be replayed. A
// capsule must remain usable after unrelated code has changed. If its text is invalid, the error
// message must say where.
#include "sim/replay/capsule.h"

#include <gtest/gtest.h>

#include "sim/default_subject.h"
#include "sim/plan/declared.h"
#include "sim/plan/params.h"
#include "sim/plan/plan.h"
#include "tests/support/effort.h"

namespace tally::sim {
namespace {

using RunVerdict = RunResult::Verdict;

// A run that fails because it exceeds the limit of 2000 events. Some tests need a fault before the
// failure, so node 1 crashes early in the run.
constexpr const char* kFailing =
    "seed: 5 params { duration_ms: 3000 event_count_max: 2000 network { loss_ppm: 10000 } } "
    "fault { kind: CRASH trigger { at_ms: 300 } target { node: 1 } duration_ms: 100 }";

RunSpec spec_of(const std::string& text) {
  Scenario scenario;
  EXPECT_EQ(parse_scenario(text, "test", scenario), "");
  RunSpec spec;
  EXPECT_EQ(make_run_spec(scenario, static_cast<uint64_t>(scenario.seed()), {}, spec), "");
  return spec;
}

Capsule capsule_of(const RunSpec& spec) { return make_capsule(spec, run(spec), "abc123"); }

Capsule read_back(const Capsule& capsule) {
  Capsule read;
  EXPECT_EQ(parse_capsule(capsule_text(capsule), "test", read), "");
  return read;
}

RunResult run_of(const Capsule& capsule) {
  RunSpec spec;
  EXPECT_EQ(
      make_run_spec(capsule.scenario(), static_cast<uint64_t>(capsule.scenario().seed()), {}, spec),
      "");
  return run(spec);
}

ReplayOutcome replay(const Capsule& capsule, const RunResult& result) {
  Divergence divergence;
  return judge_replay(capsule, result, divergence);
}

TEST(Capsule, ReproducesEventForEvent) {
  const Capsule capsule = read_back(capsule_of(spec_of(kFailing)));
  Divergence divergence;
  EXPECT_EQ(judge_replay(capsule, run_of(capsule), divergence), ReplayOutcome::kReproduced);
  EXPECT_TRUE(divergence.same);
  EXPECT_EQ(fingerprint(capsule), "hang: the run has too many events");
  EXPECT_GT(capsule.checkpoint_size(), 10);
}

TEST(Capsule, StoresTheParametersAndFaultsOfARandomRunExplicitly) {
  for (uint64_t seed = 1; seed <= effort(8); ++seed) {
    RunSpec drawn;
    ASSERT_EQ(make_run_spec(swarm_scenario(), seed, {}, drawn), "");
    const Scenario spelled = capsule_of(drawn).scenario();
    EXPECT_FALSE(spelled.swarm());
    // A capsule leaves out what means nothing to its subject.
    Params declared;
    take_declared(drawn.subject, calm_params(), declared);
    declared.MergeFrom(spelled.params());
    EXPECT_EQ(declared.DebugString(), spelled.params().DebugString())
        << "some parameter is left to the calm values";
    EXPECT_EQ(spelled.params().faults().interval_ms(), 0);
    EXPECT_EQ(spelled.fault_size(), static_cast<int>(drawn.plan.size()));
    EXPECT_GT(spelled.healed_size(), 0) << "the healed nodes would be drawn";
  }
}

TEST(Capsule, UnknownFieldsAreIgnored) {
  std::string text = capsule_text(capsule_of(spec_of(kFailing)));
  text += "novelty { of: 3 kind: FANCY }\nstatistic: 12.5\n";
  Capsule capsule;
  ASSERT_EQ(parse_capsule(text, "test", capsule), "");
  EXPECT_EQ(replay(capsule, run_of(capsule)), ReplayOutcome::kReproduced);
}

TEST(Capsule, TheSameFailureCountsAsReproducedEvenIfEventsDiffer) {
  Capsule capsule = capsule_of(spec_of(kFailing));
  capsule.clear_marks();
  *capsule.mutable_checkpoint(3) = "0123456789abcdef";
  for (int i = 4; i < capsule.checkpoint_size(); ++i) {
    *capsule.mutable_checkpoint(i) = "f00f00f00f00f00f";
  }
  Divergence divergence;
  EXPECT_EQ(judge_replay(capsule, run_of(capsule), divergence), ReplayOutcome::kReproduced);
  EXPECT_EQ(divergence.first, 3 * Digest::kCheckpointInterval + 1);
  EXPECT_EQ(divergence.last, 4 * Digest::kCheckpointInterval);
}

TEST(Capsule, TheFailureIsGoneIfAMatchingReplayPasses) {
  Capsule capsule = capsule_of(spec_of(kFailing));
  capsule.mutable_scenario()->mutable_params()->set_event_count_max(1'000'000);
  EXPECT_EQ(replay(capsule, run_of(capsule)), ReplayOutcome::kGone);
}

TEST(Capsule, APassingReplayThatDiffersBeforeAnyFaultHasDiverged) {
  Capsule capsule = capsule_of(spec_of(kFailing));
  capsule.mutable_scenario()->mutable_params()->set_event_count_max(1'000'000);
  capsule.mutable_scenario()->mutable_params()->mutable_raft()->set_heartbeat_ms(11);
  ASSERT_GT(capsule.first_fault_event(), 128);
  EXPECT_EQ(replay(capsule, run_of(capsule)), ReplayOutcome::kDiverged);
}

// A saved run (capsule) has a hash for each event, to detect where a replay differs. This function
// returns a copy with wrong hashes from `event` on. Tests use it to fake a difference at that
// event.
Capsule with_divergence_at(Capsule capsule, uint64_t event) {
  for (uint64_t i = event - 1; i < static_cast<uint64_t>(capsule.events()); ++i) {
    std::string& line = *capsule.mutable_marks(static_cast<int>(i / 64));
    line.replace(i % 64 * 4, 4, line.substr(i % 64 * 4, 4) == "0000" ? "ffff" : "0000");
  }
  for (int i = static_cast<int>((event - 1) / 64); i < capsule.checkpoint_size(); ++i) {
    *capsule.mutable_checkpoint(i) = "0123456789abcdef";
  }
  capsule.set_digest("0123456789abcdef");
  return capsule;
}

TEST(Capsule, FindsTheExactEventAtWhichAReplayDiverges) {
  const Capsule original = capsule_of(spec_of(kFailing));
  const RunResult result = run_of(original);
  ASSERT_EQ(original.checkpoint_interval(), 64);
  ASSERT_EQ(original.marks_size(), (original.events() + 1 + 63) / 64) << "each event, and the end";
  for (const uint64_t event : {1u, 2u, 64u, 65u, 128u, 1000u, 1999u, 2000u}) {
    Divergence divergence;
    const Capsule capsule = read_back(with_divergence_at(original, event));
    EXPECT_EQ(judge_replay(capsule, result, divergence), ReplayOutcome::kReproduced);
    EXPECT_EQ(divergence.first, event);
    EXPECT_EQ(divergence.last, event);
  }
}

TEST(Capsule, AFailureIsGoneOnlyIfRunsMatchThroughTheFirstFault) {
  Capsule original = capsule_of(spec_of(kFailing));
  original.mutable_scenario()->mutable_params()->set_event_count_max(1'000'000);
  const RunResult result = run_of(original);
  const auto first_fault = static_cast<uint64_t>(original.first_fault_event());
  ASSERT_NE(first_fault % 64, 0u) << "the fault's event and the next share a checkpoint";
  EXPECT_EQ(replay(with_divergence_at(original, first_fault - 1), result),
            ReplayOutcome::kDiverged);
  EXPECT_EQ(replay(with_divergence_at(original, first_fault), result), ReplayOutcome::kDiverged);
  EXPECT_EQ(replay(with_divergence_at(original, first_fault + 1), result), ReplayOutcome::kGone);
  Capsule old = with_divergence_at(original, first_fault + 1);
  // Convert the saved run to the old file format, which has one hash per 64 events instead of one
  // per event.
  old.clear_marks();
  // The simulator compares the event hashes of the replay with those of the saved run. The old
  // format has too few hashes to prove that the two runs match up to the fault. So the simulator
  // must not report the bug as fixed.
  EXPECT_EQ(replay(old, result), ReplayOutcome::kDiverged);
  // The old format stores a hash after every 64th event. Let the two runs agree up to the first
  // hash after the fault.
  const uint64_t hash_after_fault = (first_fault / 64 + 1) * 64;
  old = with_divergence_at(original, hash_after_fault + 1);
  old.clear_marks();
  // Now the hashes prove that the replay went through the same fault as the saved run. It has
  // passed nevertheless, so the simulator must report the bug as fixed.
  EXPECT_EQ(replay(old, result), ReplayOutcome::kGone);
}

TEST(Capsule, AReplayThatFailsDifferentlyHasDiverged) {
  Capsule capsule = capsule_of(spec_of(kFailing));
  capsule.set_clause("another promise");
  EXPECT_EQ(replay(capsule, run_of(capsule)), ReplayOutcome::kDiverged);
}

// ---- the event from which two runs differ

DigestTrail trail(uint64_t interval, std::vector<uint64_t> checkpoints, uint64_t events,
                  uint64_t end) {
  return {interval, std::move(checkpoints), events, end, {}};
}

TEST(Divergence, IsFoundBetweenTwoCheckpoints) {
  const DigestTrail a = trail(64, {1, 2, 3, 4, 5}, 330, 9);
  for (size_t different = 0; different < 5; ++different) {
    DigestTrail b = a;
    for (size_t i = different; i < 5; ++i) b.checkpoints[i] += 100;
    b.final_digest = 10;
    const Divergence divergence = find_divergence(a, b);
    EXPECT_FALSE(divergence.same);
    EXPECT_EQ(divergence.first, different * 64 + 1);
    EXPECT_EQ(divergence.last, (different + 1) * 64);
  }
}

TEST(Divergence, IsAfterTheLastCheckpointWhenOnlyTheEndsDiffer) {
  const Divergence divergence =
      find_divergence(trail(64, {1, 2}, 150, 9), trail(64, {1, 2}, 170, 8));
  EXPECT_EQ(divergence.first, 129u);
  EXPECT_EQ(divergence.last, 151u);
}

TEST(Divergence, EqualRunsDoNotDiverge) {
  EXPECT_TRUE(find_divergence(trail(64, {1, 2}, 150, 9), trail(64, {1, 2}, 150, 9)).same);
  EXPECT_TRUE(find_divergence(trail(128, {2}, 150, 9), trail(64, {1, 2}, 150, 9)).same);
  EXPECT_TRUE(find_divergence(trail(0, {}, 15, 9), trail(0, {}, 15, 9)).same);
}

TEST(Divergence, ComparesCheckpointsOfDifferentIntervals) {
  const Divergence divergence =
      find_divergence(trail(128, {2, 5}, 300, 9), trail(64, {1, 2, 3, 4}, 300, 9));
  EXPECT_EQ(divergence.first, 129u);
  EXPECT_EQ(divergence.last, 256u);
}

// ---- error messages for invalid capsules

std::string error_of(const std::string& text) {
  Capsule capsule;
  return parse_capsule(text, "file.capsule", capsule);
}

bool starts_with(const std::string& text, const std::string& start) {
  return text.rfind(start, 0) == 0;
}

TEST(CapsuleText, ANewerFormatVersionIsRejectedWithLineAndColumn) {
  const std::string error = error_of("# a comment\nformat_version: 3\nscenario { }\n");
  EXPECT_TRUE(starts_with(error, "file.capsule:2:1: format_version is 3")) << error;
  // A newer format may have a syntax that this program does not know. Even then, the error message
  // must name the version, and not a syntax error.
  EXPECT_TRUE(starts_with(error_of("format_version: 3\nscenario < > !\n"),
                          "file.capsule:1:1: format_version is 3"));
}

TEST(CapsuleText, ErrorsNameTheLineAndTheColumn) {
  EXPECT_TRUE(starts_with(error_of("format_version: 1\nevents: many\n"), "file.capsule:2:9: "));
  EXPECT_TRUE(starts_with(error_of("format_version: 1\nscenario {\n"), "file.capsule:3:1: "));
  EXPECT_TRUE(starts_with(error_of("format_version: 0 scenario { }"), "file.capsule:1:1: "));
  EXPECT_TRUE(starts_with(error_of("commit: 'abc' verdict: 'violation' scenario { }"),
                          "file.capsule:1:1: the capsule has no format_version"));
  const std::string whole = "format_version: 1 verdict: 'violation' scenario { }\n";
  EXPECT_EQ(error_of(whole), "");
  EXPECT_TRUE(starts_with(error_of(whole + "digest: 'xyz'"), "file.capsule:2:1: digest 'xyz'"));
  EXPECT_TRUE(starts_with(error_of(whole + "marks: '01ab2'"), "file.capsule:2:1: marks '01ab2'"));
  EXPECT_TRUE(starts_with(error_of(whole + "marks: '01ax'"), "file.capsule:2:1: marks '01ax'"));
  EXPECT_TRUE(starts_with(error_of(whole + "marks: '01ab'\nmarks: '01ab'"), "file.capsule:2:1: "))
      << "only the last line may be shorter";
  EXPECT_TRUE(
      starts_with(error_of(whole + "checkpoint: '00000000000000010'"), "file.capsule:2:1: "));
  EXPECT_TRUE(
      starts_with(error_of(whole + "checkpoint: '0123456789abcdef'\ncheckpoint_interval: 100"),
                  "file.capsule:3:1: checkpoint_interval is 100"));
  EXPECT_NE(error_of("format_version: 1 verdict: 'ok'").find("scenario"), std::string::npos);
}

TEST(CapsuleText, CanBeDistinguishedFromAScenario) {
  EXPECT_TRUE(looks_like_capsule("# comment\n\n  format_version: 1\n"));
  EXPECT_TRUE(looks_like_capsule("commit: 'abc'\n")) << "and its version is missing";
  EXPECT_TRUE(looks_like_capsule("scenario {\n"));
  EXPECT_FALSE(looks_like_capsule("name: 'format_version'\n"));
  EXPECT_FALSE(looks_like_capsule("params { nodes: 3 }\n"));
  EXPECT_FALSE(looks_like_capsule(""));
}

}  // namespace
}  // namespace tally::sim
