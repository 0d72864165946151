// What a process has done since it has loaded its program, or since its fork. The kernel only
// records this. Its owner tells a server or a worker from a script's short command by it.
#pragma once

#include <cstdint>

namespace tally::sim {

struct Deeds {
  uint64_t command = 0;  // a hash of its arguments; 0 if it still runs the program of its parent
  // A shell has started it with `&`. POSIX then lets it ignore SIGINT, although the shell does not.
  bool is_in_background = false;
  bool has_served = false;  // it has listened, or accepted a connection
  bool has_synced = false;
  bool has_slept = false;      // a thread has waited for 100 ms or more, until its timeout
  bool has_connected = false;  // or tried to, at an address that exists
  uint64_t receive_count = 0;  // of reads from sockets that have returned data
  int64_t age_ns = 0;
};

}  // namespace tally::sim
