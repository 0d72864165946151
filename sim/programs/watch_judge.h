// Judges revisions and watches by the guarantees that etcd gives (docs/watches.md).
#pragma once

#include <vector>

#include "sim/programs/cluster_file.h"
#include "sim/programs/finding.h"

namespace tally::sim {

// Returns the first breach of each rule, those of the store or log before those of its watches.
// Other models have none. REQUIRES: all requests and answers have the forms of watches.h.
std::vector<Finding> judge_streams(const ClusterSetup& setup, const CallHistory& all);

}  // namespace tally::sim
