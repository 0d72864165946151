// Shrinks the holds of threads that a fault draws to the single ones that a failure needs.
#pragma once

#include "sim/shrink/shrinker.h"
#include "sim/world/stages.h"

namespace tally::sim {

// Replaces the fault of this kind that draws holds. Returns true if single holds are in its place.
// REQUIRES: the shrinker's runs are recorded.
bool single_out_holds(Shrinker& shrinker, FaultKind kind);

// The next two are for a test without servers.

// Moves each single hold to the last point of its thread at which it still works. The race lies
// behind that.
void move_holds_to_race(Shrinker& shrinker);
// Shortens each single hold until it ends just after the other side of the race.
void shorten_holds(Shrinker& shrinker);

std::vector<Fault> single_holds(const RunSpec& spec);
// Sets the length of the single hold with this id.
Shrinker::Change with_length(int64_t id, int64_t length_us);

}  // namespace tally::sim
