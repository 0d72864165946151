// The guard of `tallyctl unsafe-recover`: a group must not be abandoned while it may still work.
#pragma once

#include <cstdint>
#include <string>
#include <vector>

#include "core/raft/members.h"
#include "net/admin/cluster.h"

namespace tally::tools {

// What the stopped node knows about its group.
struct StoppedNode {
  NodeId id;
  bool is_damaged = false;
  LogIndex last_index = {};  // of its undamaged entries
  bool can_start = true;
  uint64_t identity = 0;  // 0: not known
  Members members;
  std::vector<Member> addresses;  // may name a node several times
};

// Asks the other members at all their known addresses, and prints what became of each. Returns why
// the recovery must not go on, or an empty string. A voter that cannot be asked counts as running,
// unless it is in `assumed_lost`. So does a recovered group, if a node has another identity.
std::string check_majority_lost(const ClusterFlags& flags, Cluster cluster, const StoppedNode& self,
                                const std::vector<uint64_t>& assumed_lost);

}  // namespace tally::tools
