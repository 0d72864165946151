// A node of a counter service that replicates its counters with libraft, and runs in the simulator.
#pragma once

#include <memory>

#include "sim/foreign/system.h"

namespace tally::libraft {

// Starts a node, which recovers its state from the disk of `env`.
//
// Destroying the node leaks the memory that libraft has allocated. To be able to free this memory,
// the caller should install its own allocator with raft_heap_set().
std::unique_ptr<sim::SystemNode> start_node(sim::NodeEnv& env);

}  // namespace tally::libraft
