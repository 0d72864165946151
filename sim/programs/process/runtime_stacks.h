// Stack traces that only the runtime of a language knows.
#pragma once

#include "sim/programs/process/kernel/kernel.h"

namespace tally::sim::os {

// Those that Go, Java or Python print for the thread's process, or only its own, except in Go.
std::vector<Stack> runtime_stacks(Kernel& kernel, const Thread& thread, bool wants_all);

}  // namespace tally::sim::os
