// Plans runs of a system that has an adapter (system.h). It gets those parameters of a random Raft
// run that it has declared, and may adjust them.
#pragma once

#include <memory>

#include "sim/foreign/system.h"
#include "sim/plan/planner.h"

namespace tally::sim {

std::shared_ptr<const Planner> make_foreign_planner(MakeSystem make);

}  // namespace tally::sim
