// BusyComputer lets threads wait for a processor when they return from system calls.
//
// A delay depends only on the thread, the call, and how often this thread has made this call. So
// orders for the single delays give the same run, and most stay in place if others are removed.
#pragma once

#include <cstdint>
#include <map>
#include <set>
#include <string>
#include <tuple>
#include <vector>

#include "sim/process/base/machine_options.h"

namespace tally::sim::os {

struct Kernel;
struct Thread;

class BusyComputer {
 public:
  explicit BusyComputer(Kernel& kernel) : kernel_(kernel) {}

  void begin(const BusyOrder& order);
  void end(int64_t id);
  void after_call(Thread& thread);
  // Call this when the thread ends.
  void forget(const Thread& thread) { delayed_.erase(&thread); }
  // When the next delay ends, or kForeverNs if no thread is delayed.
  int64_t next_end_ns();

 private:
  // The thread, the ordinal, and the call.
  using Pass = std::tuple<uint64_t, uint64_t, std::string>;

  void delay(Thread& thread, const BusyOrder& single);

  Kernel& kernel_;
  std::vector<BusyOrder> searches_;
  std::multimap<Pass, BusyOrder> singles_;
  std::set<const Thread*> delayed_;  // some are free again; the order of these must never show
};

}  // namespace tally::sim::os
