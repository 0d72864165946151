// In a turn, one thread runs until the scheduler must act. Breakpoints, watchpoints and steps lie
// within it. They take no time, so they change no run.
#pragma once

#include "sim/programs/process/kernel/kernel.h"

namespace tally::sim::os {

enum class TurnEnd : uint8_t {
  kCall,
  kFault,        // see Tracee::fault()
  kInstruction,  // that we have emulated
  kYield,        // see MachineOptions::yield_points
  kLoop,         // see MachineOptions::spins
  kSpin,
  kDelay,
  kKilled,
};

// Where a debugger wants to see a thread again.
struct Leash {
  bool is_step = false;
  std::map<uint64_t, uint64_t> breakpoints = {};  // the arguments of Breakpoints::plant()
  std::vector<DebugRegister> watches = {};
};

class TurnObserver {
 public:
  virtual ~TurnObserver() = default;

  // Returns false if it wants to know no more about this turn. It may fork_with_machines().
  virtual bool begin_turn(Kernel& kernel, Thread& thread) = 0;
  // The thread stands before an instruction: the first of the turn, one that the last leash has
  // asked for, or any other. The instruction before it has met the watches in `met`.
  virtual Leash arrive(const std::vector<DebugRegister>& met) = 0;
  // Before a call is answered, or a signal is delivered. Not for kKilled.
  virtual void end_turn(TurnEnd end) = 0;
};

// Of all machines of this process, or null.
TurnObserver*& turn_observer();

TurnEnd run_turn(Kernel& kernel, Thread& thread);

}  // namespace tally::sim::os
