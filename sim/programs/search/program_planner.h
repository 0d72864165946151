// Plans runs of the programs of a cluster file.
#pragma once

#include <memory>

#include "sim/plan/subject.h"
#include "sim/programs/config/cluster_file.h"

namespace tally::sim {

// Gives `subject` the planner, parameters, faults and notes of these programs.
void plan_for_programs(Subject& subject, const std::shared_ptr<const ClusterSetup>& setup);

}  // namespace tally::sim
