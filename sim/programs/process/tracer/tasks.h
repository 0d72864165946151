// The list of this process's tracees. While it is not empty, the simulator and they share one
// processor, because a switch between processors makes each of their calls four times as dear.
// During that time, nobody else may block SIGSEGV or replace its handler.
#pragma once

#include <sys/types.h>

#include "core/types.h"

namespace tally::sim::os {

// Throws Breakdown if there are too many.
void check_room_for_task();
void add_task(pid_t pid);
void remove_task(pid_t pid);
// For a fork of the simulator, which traces none of them.
void forget_tasks();

}  // namespace tally::sim::os

namespace tally::sim {

// The processor time of all programs of this process's machines that are still running. Those that
// have ended count as children in getrusage(). A signal handler may call this.
Duration running_programs_cpu_time();

}  // namespace tally::sim
