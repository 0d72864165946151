// Shrinks a busy computer.
#pragma once

#include "sim/shrink/shrinker.h"

namespace tally::sim {

// Replaces a random BUSY by the few delays that the failure needs. If it needs many, the fault at
// least ends with the delay that decides, so that the story can say where that thread stood.
void single_out_busy(Shrinker& shrinker);

}  // namespace tally::sim
