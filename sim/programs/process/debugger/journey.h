// What the processes of one debugging share. To go back, the newest of them ends, and an older copy
// of the simulator takes over, so all of this lies in shared memory.
#pragma once

#include <algorithm>
#include <span>
#include <vector>

#include "sim/programs/process/tracer/tracee.h"

namespace tally::sim::os {

template <class T, size_t kCapacity>
class FixedList {
 public:
  void assign(std::span<const T> items) {
    if (items.size() > kCapacity) throw Breakdown{"the debugger has run out of room"};
    size_ = items.size();
    std::ranges::copy(items, items_);
  }
  std::span<T> all() { return {items_, size_}; }
  std::span<const T> all() const { return {items_, size_}; }

 private:
  size_t size_;
  T items_[kCapacity];
};

// What a thread can meet within a turn.
struct Trap {
  enum Kind : uint8_t { kStep, kCode, kWrite, kAccess, kEndOfTurn };
  Kind kind;
  uint64_t address;
  // For code, the eight bytes there. For a watch, its length as in DebugRegister.
  uint64_t detail;

  bool is_watch() const { return kind == kWrite || kind == kAccess; }
  bool operator==(const Trap&) const = default;
};

// Without counters, we cannot count instructions. So a position is a turn of the process, and the
// traps that its thread meets from there on, one after the other.
struct Position {
  size_t turn = 0;
  std::vector<Trap> way = {};
};

// What gdb is told at a position.
struct Halt {
  enum Kind : uint8_t { kPlain, kBreakpoint, kWatch, kBeginning, kEnd };
  Kind kind = kPlain;
  int signal = SIGTRAP;
  uint64_t address = 0;  // of the watch
};

// It begins as zeros.
struct Journey {
  enum Mode : uint8_t {
    kOver,
    kForwards,    // to the next trap of gdb
    kSeek,        // to the goal
    kSeekBefore,  // to the goal, to step back from there
    kSearch,      // to the goal, to find the last trap of gdb before it
    kNarrow,      // to the goal, to make the last leg of its way shorter with `hints`
    kStepUp,      // to the goal, with steps in the last leg, to find the instruction before it
  };

  // ---- From the first run
  uint32_t node;
  int pid;
  uint64_t memory_id;
  size_t last_turn;
  int deadly_signal;  // at the end of that turn
  bool may_copy;
  FixedList<char, 4096> program;
  FixedList<char, 4096> error;

  // ---- The way to the next halt
  Mode mode;
  size_t goal_turn;
  FixedList<Trap, 1 << 24> goal_way;
  FixedList<Trap, 2> hints;
  Halt halt;

  // ---- gdb
  FixedList<Trap, 1 << 16> traps;
  bool awaits_halt;
  bool skips_acks;
  int chosen_tid;  // whose registers it reads
  int resumed_tid;

  void head_for(Mode how, const Position& goal) {
    mode = how;
    goal_turn = goal.turn;
    goal_way.assign(goal.way);
  }
};

}  // namespace tally::sim::os
