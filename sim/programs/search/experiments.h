// Experiments that tell the cause of a failure from an accident.
//
// Shrinking leaves a delay if this one run needs it. But any delay changes the order of all later
// turns, so it may be a bystander. A cause also makes other runs fail, in which everything after it
// is drawn anew, and which pass without it.
#pragma once

#include "sim/shrink/shrinker.h"

namespace tally::sim {

// Returns a race if each single hold of the best run is confirmed, and else no cause.
// REQUIRES: the shrinker's runs are recorded, and the best one has single holds.
Cause test_holds(Shrinker& shrinker);
// Shortens the holds of such a race in a test, and adds the other side if that is confirmed too.
void find_sides(Shrinker& shrinker, Cause& race);
// For a test without servers whose best run holds no thread: varies its clock, its loopback
// network or its random numbers, each alone.
Cause test_other_causes(Shrinker& shrinker);
// For such a test if its holds are no cause: they may only have changed its luck. If the random
// numbers of another seed are confirmed, that seed becomes the best run.
Cause test_seeds_without_faults(Shrinker& shrinker);

// Returns true if so many failures of `count` runs each, with and without a suspect, confirm it.
bool confirms(int count, int with, int without);

}  // namespace tally::sim
