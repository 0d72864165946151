// Reads and writes capsules. A capsule is a text file with everything that is needed to repeat a
// failing run, and to check that it fails in the same way.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

#include "sim/replay/scenario.h"

namespace tally::sim {

// The version of the file format in which this program saves failing runs. It can read this version
// and all older ones.
inline constexpr int64_t kCapsuleVersion = 2;

// Returns true if `text` looks like a saved failing run (a capsule), and false if it looks like a
// scenario file. Only the name of the first field is checked, so the text may still fail to parse.
bool looks_like_capsule(std::string_view text);

// Parses `text` into `capsule`. Unknown fields are ignored, and the clause gets today's wording.
// Returns the first error, or "" on success.
// - `name` is the file name to use in error messages.
// - `scenario_locations`, if not null, receives the line and column of each field of the capsule's
//   scenario.
std::string parse_capsule(std::string_view text, std::string_view name, Capsule& capsule,
                          FieldLocations* scenario_locations = nullptr);

// Collects everything that is needed to repeat a failing run. `spec` describes the run, `result`
// says how it ended, and `commit` is the git commit from which the simulator was built.
// `origin` is the scenario whose expectations were applied to the run.
Capsule make_capsule(const RunSpec& spec, const RunResult& result, std::string_view commit,
                     const Scenario& origin = {});
// Converts `capsule` to text that parse_capsule() can read.
std::string capsule_text(const Capsule& capsule);

// Returns the fingerprint of the run that the capsule has recorded.
std::string fingerprint(const Capsule& capsule);

// Returns a sentence for each input that is not what it was, such as "/bin/sh has changed".
using RunInputs = decltype(RunResult::inputs);
std::vector<std::string> changed_inputs(const RunInputs& before, const RunInputs& now);
RunInputs inputs_of(const Capsule& capsule);

// Says at which event two runs begin to differ. Events are numbered from 1. A difference in the
// final state counts as one more event: after 100 identical events, it is reported as event 101.
struct Divergence {
  bool same = true;  // true if no difference was found
  // The two runs begin to differ somewhere between these two events, inclusive. If we know the
  // exact event, `first` equals `last`.
  uint64_t first = 0;
  uint64_t last = 0;
};
// Hashes that were taken at several points of one run. Each covers everything that has happened up
// to its point. Comparing the hashes of two runs shows where the runs begin to differ, without the
// need for their full traces.
struct DigestTrail {
  uint64_t interval = 0;              // the number of events between two checkpoints
  std::vector<uint64_t> checkpoints;  // the digest at each checkpoint
  uint64_t event_count = 0;
  uint64_t final_digest = 0;    // the digest at the end of the run
  std::vector<uint16_t> marks;  // the last 16 bits of the digest after each event, if known
};
// Finds the point at which the runs `a` and `b` begin to differ.
Divergence find_divergence(const DigestTrail& a, const DigestTrail& b);
// To compare two runs, we compare the hashes of their events. These functions get the hashes from a
// saved run (`capsule`) or from a run that has just ended (`result`).
DigestTrail trail_of(const Capsule& capsule);
DigestTrail trail_of(const RunResult& result);

// Says whether a recorded failure still happens when its run is repeated.
//
// The failure counts as gone if two conditions hold: the repeated run succeeds, and it was
// identical to the recorded run until the first fault began. If the runs already differed before
// that, the repeated run tested something else, and its success says nothing about the failure.
// After the first fault has begun, the runs may differ, because a node in which the bug is fixed
// may behave differently.
//
// Old capsules do not have a mark (a part of the digest) for each event. For such a capsule, it can
// be unknown whether the runs differed before the first fault. The function then assumes that they
// did.
enum class ReplayOutcome : uint8_t {
  kReproduced,  // the run fails with the same fingerprint, even if its digest differs
  kGone,        // the run is ok, and was identical to the recorded run until the first fault
  // The replay went a different way than the original run, so it neither shows the bug nor proves
  // that the bug is fixed.
  kDiverged,
};
// Compares a replay (`result`) with the original failing run (`capsule`). Sets `divergence` to the
// point at which the two runs begin to differ.
ReplayOutcome judge_replay(const Capsule& capsule, const RunResult& result, Divergence& divergence);

}  // namespace tally::sim
