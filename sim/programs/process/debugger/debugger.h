// Lets gdb look at a simulated process, and run it forwards and backwards
// (docs/guides/debugging.md).
//
// A first run finds the process and the moment (debugger.cpp). Then Traveller leads further runs
// to that position and to others, and GdbStub answers gdb there.
#pragma once

#include "sim/world/scene.h"

namespace tally::sim {

// Returns when gdb has ended. REQUIRES: this process has no machines.
DebuggerExit debug_run(const DebuggedRun& run);

}  // namespace tally::sim
