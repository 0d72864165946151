// What a run with server.past inherits from an earlier cluster (sim/server/drills/past.h).
#pragma once

#include <string>
#include <vector>

#include "core/raft/members.h"
#include "core/wire/entry.h"
#include "sim/world/disk/sim_disk.h"

namespace tally::sim {

struct Past {
  // For each group: all entries on which the new cluster builds. Empty if there is no past.
  std::vector<std::vector<Entry>> logs;
  // What is left of the old cluster: the file for --restore, or the disk of n1.
  std::string backup;
  SimDisk::Files survivor;
  std::vector<Member> founders;  // of the old cluster, if n1 has survived
};

}  // namespace tally::sim
