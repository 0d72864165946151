// Loopback carries what a machine sends to itself over TCP and UDP. Linux mostly delivers that
// within the sender's call, but under load it leaves the work to ksoftirqd. So it can be late.
// Each socket still gets everything, in the order in which it was sent.
#pragma once

#include "sim/programs/process/sockets/pipe.h"

namespace tally::sim::os {

struct SocketLayer;

class Loopback {
 public:
  explicit Loopback(SocketLayer& kernel) : kernel_(kernel) {}

  // See Machine::slow_loopback().
  void slow_down(int64_t length_ns_max, uint64_t choice);
  uint64_t count() const { return count_; }
  // Nullopt is the FIN of TCP.
  void send(const std::shared_ptr<Queue>& to, std::optional<Parcel> parcel);
  void deliver_due();
  // Ends the delays of this queue, because a reset must not overtake them.
  void deliver_all(Queue& queue) const;
  // Returns kForeverNs if nothing is on its way.
  int64_t next_arrival_ns() const;

 private:
  int64_t delay_ns() const;
  void deliver(Queue& queue, int64_t until_ns) const;

  SocketLayer& kernel_;
  int64_t length_ns_max_ = 0;
  uint64_t choice_ = 0;
  uint64_t count_ = 0;
  std::multimap<int64_t, std::weak_ptr<Queue>> arrivals_;
};

}  // namespace tally::sim::os
