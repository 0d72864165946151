// NodeDelays carries out DELAY_THREADS, BUSY and SLOW_LOOPBACK on one node.
#pragma once

#include <cstdint>
#include <deque>
#include <map>
#include <vector>

#include "sim/programs/machines/program.h"

namespace tally::sim {

// The delays of all nodes.
struct DelayRecord {
  struct Made {
    Fault single;  // see RunRecord::delay
    VirtualTime at;
  };
  std::deque<Made> last;  // only these, because there can be millions
  int64_t longest_us = 0;
  // These two are only of single delays, if the run takes stacks.
  std::vector<Stack> stacks;
  std::vector<RaceSide> sides;
};

class NodeDelays {
 public:
  NodeDelays(Programs& programs, Program& program, DelayRecord& record)
      : programs_(programs), program_(program), record_(record) {}

  bool begin(const Fault& fault);
  // Returns true if a thread can go on now.
  bool end(const Fault& fault);
  uint64_t count_of(const Fault& fault) const;
  // See MachineOptions for these two.
  void on_hold(const Hold& hold, const HeldThread& held, VirtualTime at);
  void on_last_turn(int tid, VirtualTime at, bool has_ended);

 private:
  struct DelayFault {
    int64_t from_ms = 0;
    uint64_t count = 0;
    bool is_single = false;
  };

  void apply_loopback_faults();
  bool begin_search(const Fault& fault);
  bool has_few_singles() const;
  Stack stack_of(int tid) const;

  Programs& programs_;
  Program& program_;
  DelayRecord& record_;
  std::map<int64_t, DelayFault> faults_;  // by their ids
  std::vector<Fault> loopback_faults_;
  Stack last_turn_;  // where it has begun
};

}  // namespace tally::sim
