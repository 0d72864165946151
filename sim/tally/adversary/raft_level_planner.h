// Plans runs of the Raft level, and says what is wrong with a scenario for it.
#pragma once

#include <memory>

#include "sim/plan/planner.h"

namespace tally::sim {

std::shared_ptr<const Planner> make_raft_level_planner();

}  // namespace tally::sim
