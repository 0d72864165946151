// Wakes the machine of a client.
#pragma once

#include <algorithm>
#include <cstdint>

#include "sim/programs/machines/program.h"

namespace tally::sim {

// The clocks of clients show the virtual time. Returns when the program must run again.
inline VirtualTime run_client(Program& program, VirtualTime now) {
  const Time next = program.run(Time(now.time_since_epoch()));
  return next == kNever ? VirtualTime::max() : VirtualTime(next.time_since_epoch());
}

// Schedules the events kClientWake of one client, without flooding the queue.
class ClientAlarm {
 public:
  void set(EventQueue& queue, uint32_t client, VirtualTime at) {
    if (at == VirtualTime::max() || (next_ > queue.now() && next_ <= at)) return;
    next_ = std::max(at, queue.now());
    queue.push(next_, EventKind::kClientWake, client);
  }

 private:
  VirtualTime next_{};
};

}  // namespace tally::sim
