// The last part of a drill: the recovered or restored cluster lives on. Its nodes lose their power,
// stop and are cut off while a client counts. The rules of Raft must hold in every group, each
// increment must count once, and the healed cluster must serve in all groups.
#pragma once

#include <cstdint>
#include <vector>

#include "sim/server/drill.h"

namespace tally::sim {

// `members` are the computers of the voters, which must all run.
void run_life_drill(Drill& drill, const std::vector<uint32_t>& members);

}  // namespace tally::sim
