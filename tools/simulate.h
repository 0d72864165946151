// simulate() is a complete simulator program: it searches for bugs in simulated clusters, and helps
// you to understand the runs that fail. With a few lines, you can make such a program for a state
// machine of your own:
//
//     int main(int argc, char** argv) {
//       return tally::simulate(argc, argv, Locks(),
//                              {.command = draw_command, .query = draw_query});
//     }
//
// docs/library.md shows a complete example.
#pragma once

#include "core/state_machine.h"
#include "sim/foreign/system.h"
#include "sim/workload/simple_workload.h"

namespace tally {

// Runs the simulator as a command-line program, and returns the exit code. The simulated nodes use
// `machine` as their state machine. `workload` creates the commands and queries that the simulated
// clients send. `--help` lists the program's subcommands.
int simulate(int argc, char** argv, const StateMachine& machine,
             const sim::SimpleWorkload& workload);

// The main function of tallysim, which simulates Tally's built-in counters. It has an extra
// subcommand, `check`, that verifies recorded requests and answers. Returns the exit code.
int simulate(int argc, char** argv);

// Runs the simulator's command line for a replicated system other than Tally, and returns the exit
// code of the program. `make_system` is called for each run. docs/own-system.md shows how to use
// this function.
int simulate(int argc, char** argv, sim::MakeSystem make_system);

}  // namespace tally
