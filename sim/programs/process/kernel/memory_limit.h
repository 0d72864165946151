// The killer of processes on a machine that is out of memory.
//
// Programs take memory without a call, so it is measured: after each turn by whose end the fastest
// program could have taken all that was left. The turn in which a process dies is therefore the
// same in every run, although the real clock decides which earlier turns are measured.
#pragma once

#include <chrono>
#include <cstdint>

namespace tally::sim::os {

struct Kernel;

class MemoryLimit {
 public:
  explicit MemoryLimit(Kernel& kernel) : kernel_(kernel) {}

  // Kills the largest processes while the machine needs more memory than it has. The current
  // thread is about to take `more_bytes`.
  void enforce(uint64_t more_bytes = 0);
  void enforce_if_due();
  // Also true until the first measurement.
  bool is_near() const { return is_near_; }
  // In a fork of the simulator: a program is a copy of one that had so much memory.
  void inherit(uint64_t bytes) {
    inherited_bytes_ += bytes;
    due_at_ = {};
  }
  uint64_t inherited_bytes() const { return inherited_bytes_; }
  // REQUIRES: there are no processes.
  void forget_inherited() { inherited_bytes_ = 0; }

 private:
  Kernel& kernel_;
  bool is_near_ = true;
  std::chrono::steady_clock::time_point due_at_;
  uint64_t inherited_bytes_ = 0;
};

}  // namespace tally::sim::os
