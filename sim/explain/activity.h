// Shows what each node of a cluster file has served, sent and synced. A cluster that does not
// replicate can answer correctly, and then only these numbers give it away.
#pragma once

#include <string>
#include <vector>

#include "core/json.h"
#include "sim/plan/scenario.pb.h"

namespace tally::sim {

// A table with a row for each node, and a line for the refused calls. Empty without nodes.
std::string activity_text(const std::vector<NodeActivity>& nodes);
// An array with an object for each node.
Json activity_json(const std::vector<NodeActivity>& nodes);
// Names the nodes that exchange nothing with any other, or returns "".
std::string isolated_nodes_text(const std::vector<NodeActivity>& nodes);

// REQUIRES: there are rows, and all are equally long.
std::string aligned_table(const std::vector<std::vector<std::string>>& rows);

}  // namespace tally::sim
