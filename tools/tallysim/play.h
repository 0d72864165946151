// `tallysim play`: a debugger for simulated runs, in a web page. It shows a run like `tallysim
// report`, but the user can also change the run, for example by crashing a node. The changed run is
// simulated at once.
//
// The simulator computes each random number independently, instead of taking the next one from a
// sequence. So a change does not shift the run's other random choices, and the new run differs only
// in the change and its consequences.
#pragma once

#include <cstdint>

#include "tools/tallysim/run.h"

namespace tally::tools {

// Serves the debugger's web page on the loopback address until the user stops the process. If
// `port` is 0, any free port is used. Returns only if the server cannot start.
//
// The page first shows the run that `options` selects. If `options` selects no run, the page begins
// with a guided tour for people who do not know Raft.
int play_command(const RunOptions& options, uint16_t port);

}  // namespace tally::tools
