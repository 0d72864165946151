// Finds out from the answers of `tallyctl status` whether the nodes belong to several clusters.
#pragma once

#include <string>
#include <vector>

#include "net/admin/cluster.h"

namespace tally::tools {

// Returns lines that name the clusters and say what to do, or an empty string if there is only one.
std::string mixed_clusters_text(const std::vector<NodeAnswer>& answers);

}  // namespace tally::tools
