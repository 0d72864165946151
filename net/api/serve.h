// serve() is a complete server program: one node of a cluster. With one line, you can make such a
// program for a state machine of your own:
//
//     int main(int argc, char** argv) { return tally::serve(argc, argv, Locks()); }
//
// examples/locks/README.md shows a complete example. Tally's own server, tallyd, also uses serve().
#pragma once

#include "core/state_machine.h"

namespace tally {

class LeaderListener;  // see core/node/node.h

// Runs a node that replicates `machine`, until a signal or an error ends it. Returns the exit code
// of the program. `--help` lists the options. The options for Redis clients work only if `machine`
// is Tally's state machine for counters.
//
// If `listener` is not null, it is told whenever the leader changes. The node waits for each of
// these calls, so they must be short. If the process hosts several groups (--groups), the listener
// hears only about the first one.
// REQUIRES: `machine` is in its initial state, and the process has only one thread.
int serve(int argc, char** argv, const StateMachine& machine, LeaderListener* listener = nullptr);

}  // namespace tally
