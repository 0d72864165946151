// `tallysim play`: a debugger for simulated runs, in a web page. The user can change a run, for
// example by crashing a node, and sees the result at once.
//
// Unrelated parts of the run stay the same, because a change does not shift the random numbers that
// the simulator draws for them.
#pragma once

#include <cstdint>

#include "sim/cli/runner/run.h"

namespace tally::tools {

// Serves the debugger's web page for the run that `options` selects. Listens on the loopback
// address at `port`, or at any free port if it is 0. Returns only if the server cannot start.
int play_command(const SubjectChoice& choice, const RunOptions& options, uint16_t port);

}  // namespace tally::tools
