// Describes what all nodes were at one moment of a story: their roles, logs and members.
#pragma once

#include <string>

#include "sim/world/story.h"

namespace tally::sim {

// Returns whole lines about the states after the last event at the time `at`.
std::string node_states_text(const Story& story, VirtualTime at);

}  // namespace tally::sim
