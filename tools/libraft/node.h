// A node of a counter service that is built on libraft, a third-party Raft library, instead of
// Tally's own Raft. The node runs in the simulator.
#pragma once

#include <memory>

#include "sim/foreign/system.h"

namespace tally::libraft {

// Starts a node, which recovers its state from the disk of `env`.
//
// The node's destructor does not free the memory that libraft has allocated. To avoid a leak, the
// caller should give libraft its own allocator with raft_heap_set(), and free this memory itself.
std::unique_ptr<sim::SystemNode> start_node(sim::NodeEnv& env);

}  // namespace tally::libraft
