// The steps that shrink a run of the Raft level.
#pragma once

#include "sim/shrink/shrinker.h"

namespace tally::sim {

// First removes planned moves, each of which may stand for many steps. Then writes out the single
// steps that are left, and removes all that the failure does not need.
void shrink_moves(Shrinker& shrinker);

}  // namespace tally::sim
