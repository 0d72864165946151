// Says whether the groups after the first have recovered from the faults, as sim/raft/liveness.h
// does for the first.
#pragma once

#include <cstddef>
#include <string>
#include <string_view>

#include "sim/raft/raft_host.h"

namespace tally::sim {

// See the functions with these names in the class Cluster.
std::string other_groups_lag(const RaftHosts& hosts, size_t group_count);
std::string_view other_groups_excuse(const RaftHosts& hosts, size_t group_count);

}  // namespace tally::sim
