// Plans runs of Tally's own nodes: variations of the scenarios, two levels, strain, and the finer
// kinds of damage that need its files.
#pragma once

#include "sim/plan/subject.h"

namespace tally::sim {

// Gives `subject` the planner, parameters, faults and notes of Tally.
void plan_for_tally(Subject& subject, bool has_server_level);

}  // namespace tally::sim
