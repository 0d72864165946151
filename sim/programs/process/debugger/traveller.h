// Traveller takes a run to the positions that gdb asks for. A run only goes forwards. So on its
// way, it leaves copies of the simulator waiting, and goes back by ending, which wakes the newest.
#pragma once

#include "sim/programs/process/debugger/gdb_stub.h"
#include "sim/programs/process/kernel/turn.h"

namespace tally::sim::os {

// Waits for a child that has machines, and reaps the tasks of its copies meanwhile.
void wait_for_copy(pid_t child, Journey& journey);

class Traveller final : public TurnObserver {
 public:
  Traveller(const DebuggedRun& run, Journey& journey, GdbStub& gdb)
      : run_(run), journey_(journey), gdb_(gdb) {}

  // Makes the run, and ends this process.
  [[noreturn]] void travel();

 private:
  struct Visit {
    Position position;
    Halt halt;
  };

  bool begin_turn(Kernel& kernel, Thread& thread) override;
  Leash arrive(const std::vector<DebugRegister>& met) override;
  void end_turn(TurnEnd end) override;

  bool should_leave_copy() const;
  void leave_copy();
  const Trap* next_leg() const;
  bool is_at_goal() const;
  bool is_stepping() const;
  std::span<const Trap> traps() const;
  Trap code_trap(uint64_t address) const;
  bool has_changed(const Trap& watch);
  std::optional<Halt> note_traps(const std::vector<DebugRegister>& met);
  void act(std::optional<Halt> hit);
  void halt_here(const Halt& halt);
  std::vector<Trap> hints_here() const;
  [[noreturn]] void finish_search();
  [[noreturn]] void finish_steps();
  [[noreturn]] void step_back(const Halt& halt, int tid);
  [[noreturn]] void go_back(Journey::Mode mode, const Position& goal, const Halt& halt);

  const DebuggedRun& run_;
  Journey& journey_;
  GdbStub& gdb_;
  const Kernel* kernel_ = nullptr;
  const Thread* thread_ = nullptr;
  std::vector<int> tids_;  // of all turns so far
  size_t first_turn_ = 0;  // of this copy
  int copy_count_ = 0;     // that wait
  Resumption resumption_;
  std::map<std::pair<uint64_t, uint64_t>, uint64_t> values_;  // by a watch's address and length
  std::optional<Visit> found_;                                // the last trap that a search has met

  // ---- Of this turn
  Position here_;
  size_t legs_done_ = 0;  // of the goal's way
  bool has_moved_ = false;
  std::optional<TurnEnd> end_;
  std::map<uint64_t, int> repeats_;  // how often a trap was met with these registers
  bool is_spinning_ = false;
};

}  // namespace tally::sim::os
