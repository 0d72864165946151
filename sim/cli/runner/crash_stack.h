// The stack of linked code that has crashed, with the source lines from binutils' addr2line.
#pragma once

#include "sim/plan/failure_text.h"
#include "sim/world/world.h"

namespace tally::tools {

// Remembers the stack of this thread, from the frame that has the address `first` on.
void remember_crash_stack(const void* first);
// Returns a line for each remembered function, up to the call from Tally, or an empty text. This
// takes up to a second.
sim::FailureText crash_stack_text();

// Returns world.run(). No caller can catch an exception, so its stack remains for the report.
sim::RunResult run_without_unwinding(sim::World& world);

}  // namespace tally::tools
