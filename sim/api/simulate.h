// Use simulate() to test your own state machine in simulated clusters. It searches for bugs, and
// helps you to understand the runs that fail. This is all the main() that you need:
//
//     int main(int argc, char** argv) {
//       return tally::simulate(argc, argv, Locks(),
//                              {.command = draw_command, .query = draw_query});
//     }
//
// examples/locks/README.md shows a complete example.
#pragma once

#include "core/state_machine.h"
#include "sim/foreign/system.h"
#include "sim/workload/model_workload.h"
#include "sim/workload/simple_workload.h"

namespace tally {

// Runs the simulator as a command-line program, and returns the exit code. The simulated nodes use
// `machine` as their state machine. `workload` creates the commands and queries that the simulated
// clients send. `--help` lists the program's subcommands.
int simulate(int argc, char** argv, const StateMachine& machine,
             const sim::SimpleWorkload& workload);

// Runs the simulator with Tally's built-in state machine (counters), and returns the exit code.
// This is the main function of tallysim.
int simulate(int argc, char** argv);

// Runs the simulator's command line for a replicated system other than Tally, and returns the exit
// code of the program. `make_system` is called for each run. examples/single/README.md shows how to
// use this function.
int simulate(int argc, char** argv, sim::MakeSystem make_system);
// The same for a system that has other operations than those of counters, such as kv_workload().
int simulate(int argc, char** argv, sim::MakeSystem make_system,
             const sim::ModelWorkload& workload);

}  // namespace tally
