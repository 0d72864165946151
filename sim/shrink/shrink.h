// Shrinking makes a failing run as small as possible, so that a person can understand it. The
// smaller run still fails with the same fingerprint: the same oracle reports that the same rule was
// broken.
//
// A subject may have steps of its own. Usually, shrinking first ends the run at the failure, and
// removes large groups of faults. It looks for another random run that fails in the same way and is
// much smaller. If it finds one, it continues with that run. Then it
// replaces everything random or conditional with lists of what really happened in the run: the
// noise (such as lost messages), the operations of clients, and the times at which faults began.
// After that, it repeats the following steps until none of them helps any more:
// - remove faults, nodes, operations and noise
// - set parameters to calm defaults, which are typical values without faults and noise
// - remove periods in which nothing is scheduled, and end the run earlier
// - round the times
//
// Some of these steps change the random delays and timeouts of the whole run, so the failure may
// disappear by chance. These steps therefore also try a few other seeds. The shrunken run may have
// another seed than the original run, as long as it fails in the same way.
//
// This code does not run simulations itself. It calls ShrinkHooks::run, which usually starts a
// child process, because a failing run may crash its process.
#pragma once

#include <cstdint>
#include <functional>
#include <optional>
#include <string>
#include <vector>

#include "sim/replay/scenario.h"
#include "sim/shrink/cause.h"
#include "sim/world/world.h"

namespace tally::sim {

// The functions that the caller of shrink() provides.
struct ShrinkHooks {
  // Simulates up to `job_count` runs at once, and returns their results in order. They are
  // variations of `base`, whose beginning they may share. It is null for the first run.
  // REQUIRES: if a simulation crashes, this callback must return that as its result. It must not
  // let the crash end the calling process.
  std::function<std::vector<RunResult>(const std::vector<RunSpec>&, const RunSpec* base)> run;
  size_t job_count = 1;
  // Called before each run, to ask whether the time is up. If it returns true, shrink() stops and
  // returns the simplest failing run that it has found so far.
  std::function<bool()> out_of_time = [] { return false; };
  // Called to report progress. `step` names the kind of simplification that is being tried. `best`
  // is the smallest failing run found so far, and `run_count` says how many runs have been tried.
  std::function<void(std::string_view step, const RunSpec& best, uint64_t run_count)> progress =
      [](std::string_view, const RunSpec&, uint64_t) {};
};

// After simplifying a failing run, we repeat it several times, each time leaving out one fault or
// network error. This struct holds the result of one such experiment, such as "without the crash of
// n1, the run passes". That tells the user that the crash matters.
struct RemovalTrial {
  std::string what;     // what is removed, such as "fault 2: crash n1 for 300 ms"
  std::string outcome;  // "passes", "not tried", or how the run fails instead
};

struct ShrinkResult {
  // An error message if shrink() refused to simplify the run, for example because the run does not
  // fail at all. Empty on success.
  std::string error;
  RunResult before;  // how the original run ended
  RunResult after;   // how the shrunken run ended
  RunSpec spec;      // the shrunken run
  // True if the failing run cannot be made any smaller: removing any one fault, operation or
  // network error makes the failure disappear. False if the time ran out before this was certain.
  bool minimal = false;
  // If the bug is a hang, we finally check that the shrunken run really hangs, and is not just
  // slow. If we cannot confirm that, this message warns the user. Otherwise, it is empty.
  std::string warning;
  std::vector<RemovalTrial> without;  // one for each remaining fault and noise event
  uint64_t run_count = 0;             // the number of runs that shrinking took
  std::optional<Cause> cause;         // only if the failure depends on the timing of real programs
  // Set by the caller if the failure is that this expectation does not hold.
  std::optional<Expect> expectation;
};

// Shrinks the failing run `spec` to a smaller run that fails in the same way. `expected` says how
// `spec` should fail, as a text from fingerprint(). If `spec` fails differently, the function
// returns an error. An empty `expected` accepts any failure.
ShrinkResult shrink(const RunSpec& spec, const std::string& expected, const ShrinkHooks& hooks);

// Returns the text of a scenario file that reproduces the simplified failing run. The file lists
// the failure as its expected result. `origin` says where the failure was found, such as "seed 9 at
// commit 1a2b3c".
std::string shrunken_scenario_text(const ShrinkResult& result, const std::string& name,
                                   const std::string& origin);

}  // namespace tally::sim
