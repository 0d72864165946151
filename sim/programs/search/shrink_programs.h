// The steps that shrink a run of real programs. Each run takes seconds, so there is no time to
// search for luckier seeds, as the usual steps do. The cuts that usually work come first, and make
// all later runs cheaper. Changes that need a new boot come last.
#pragma once

#include "sim/shrink/shrinker.h"

namespace tally::sim {

void shrink_programs(Shrinker& shrinker);

}  // namespace tally::sim
