// The server level of the simulator runs the whole of tallyd on simulated sockets, disks and
// clocks. It is a library of its own, Tally::server_simulator, because it needs all that a server
// needs.
#pragma once

namespace tally::sim {

// Lets all later runs of this process use the server level. A program for its own state machine
// calls this before simulate().
void enable_server_level();

}  // namespace tally::sim
