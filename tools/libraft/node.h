// A node of a counter service that is built on libraft, a third-party Raft library, instead of
// Tally's own Raft. The node runs in the simulator.
#pragma once

#include <memory>

#include "sim/foreign/system.h"

namespace tally::libraft {

// Starts a node, which recovers its state from the disk of `env`.
//
// Destroying the node leaks the memory that libraft has allocated. To avoid this, make libraft
// allocate from a memory pool (see raft_heap_set()), and free the whole pool afterwards.
std::unique_ptr<sim::SystemNode> start_node(sim::NodeEnv& env);

}  // namespace tally::libraft
