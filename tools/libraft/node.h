// A node of a counter service that is built on libraft, a third-party Raft library, instead of
// Tally's own Raft. The node runs in the simulator.
#pragma once

#include <memory>

#include "sim/foreign/system.h"

namespace tally::libraft {

// Starts a node, which recovers its state from the disk of `env`. It serves counters, or a map if
// `is_map` is true. A map shows the simulator too little for any check but that of the answers.
//
// Destroying the node leaks the memory that libraft has allocated. To avoid this, make libraft
// allocate from a memory pool (see raft_heap_set()), and free the whole pool afterwards.
std::unique_ptr<sim::SystemNode> start_node(sim::NodeEnv& env, bool is_map);

}  // namespace tally::libraft
