// Code that a program makes must be patched before it runs, as that of files is. So a guarded page
// is not executable until a thread enters it, and then not writable until one changes it. Programs
// see neither the faults nor the protections.
//
// Code and data lie side by side here, so only what a thread can reach is patched. While other
// bytes of a page look suspicious, threads take single steps in it, and it is closed again behind
// them.
#pragma once

#include "sim/programs/process/tracer/ranges.h"
#include "sim/programs/process/tracer/tracee.h"

namespace tally::sim::os {

class GeneratedCode {
 public:
  // The program has given `protection`, with PROT_EXEC, to this range.
  void guard(Tracee& task, Range range, uint64_t protection);
  // Gives pages the protection that the program wants. Returns that, or 0 if none was guarded.
  uint64_t release(Tracee& task, Range range);
  // The program has replaced these pages, or their protection.
  void forget(Range range);

  // Call this before the task runs. Returns true if it may execute only one instruction.
  bool prepare_step(Tracee& task);
  // Returns true if a guard has caused the task's fault, so that it can try again.
  bool resolve_fault(Tracee& task);
  // The same for a write of the simulator.
  bool allow_write(const Tracee& task, Range range) const;
  // Adds a real mapping to `all` as the program knows it.
  void add_as_wanted(Mapping mapping, std::vector<Mapping>& all) const;

 private:
  void begin_steps(Range page);

  Ranges guarded_;
  Ranges writable_;  // of these
  Range stepped_;    // empty, or a page
  int steps_in_page_ = 0;
  // Policies. Runtimes ask for the processor before they compile much, and faults are dear. After
  // these, the first thread that enters a range ends its guard.
  int faults_left_ = 1000;
  int steps_left_ = 10'000;
};

}  // namespace tally::sim::os
