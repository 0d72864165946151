// Shrinks a run of real programs. Each of its runs takes seconds, so there is no time to search
// for luckier seeds, as shrink() does for others. The cuts that usually work come first, and make
// all later runs cheaper. Changes that need a new boot come last.
#pragma once

#include <string>

#include "sim/replay/shrink.h"

namespace tally::sim {

// See shrink(). Unless the time runs out, the result does not depend on ShrinkHooks::job_count.
ShrinkResult shrink_programs(const RunSpec& spec, const std::string& expected,
                             const ShrinkHooks& hooks);

}  // namespace tally::sim
