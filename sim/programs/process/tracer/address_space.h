// The memory that some tasks share. We choose every address in it, and see all code before it runs,
// so that it is the same on every computer. fork() copies this object.
#pragma once

#include "sim/programs/process/tracer/code.h"
#include "sim/programs/process/tracer/generated_code.h"
#include "sim/programs/process/tracer/origins.h"

namespace tally::sim::os {

// The layout is that of a recent Linux without randomisation, so addresses look as they do in gdb.
inline constexpr uint64_t kLowestAddress = 0x1'0000;
inline constexpr uint64_t kProgramAddress = 0x5555'5555'4000;  // unless the program has its own
inline constexpr uint64_t kStackEnd = 0x7fff'ffff'f000;
inline constexpr uint64_t kUsualStackBytes = 8 << 20;
inline constexpr uint64_t kHugePageBytes = 2 << 20;  // Linux aligns large mappings to this

class AddressSpace {
 public:
  AddressSpace();

  // Answers the call at which `task` has stopped, if it concerns only private memory.
  bool answer_call(Tracee& task);
  // These return what their system calls do, or throw Errno. `file` stands for the fifth argument.
  // Shared anonymous memory has both a file and MAP_ANONYMOUS.
  int64_t map(Tracee& task, Arguments arguments, const RealFd* file = nullptr,
              bool is_writable = false, OriginPtr origin = nullptr);
  int64_t unmap(Tracee& task, uint64_t address, uint64_t size);

  // Where map() would put so many bytes. Throws Errno{ENOMEM}.
  uint64_t place(uint64_t size, bool is_aligned) const;
  bool is_free(Range range) const { return free_.has(range); }
  void keep_empty(Range range) { free_.remove(range); }
  void begin_heap(uint64_t address) { heap_ = {address, address}; }
  // Maps all of the main thread's stack, because it would not grow when we write the frame of a
  // signal. As in Linux, a large stack moves the other mappings down, so call this first.
  void begin_stack(Tracee& task, uint64_t size, uint64_t protection);
  // Follows a higher RLIMIT_STACK, as far as the other mappings leave room.
  void grow_stack(Tracee& task, uint64_t size);
  Range stack() const { return stack_; }
  Range heap() const { return {page_up(heap_.begin), page_up(heap_.end)}; }
  const Origins& origins() const { return origins_; }

  Breakpoints breakpoints;
  GeneratedCode generated;

 private:
  uint64_t choose_address(const Arguments& arguments, const RealFd* file) const;
  int64_t protect(Tracee& task, uint64_t address, uint64_t size, uint64_t protection);
  int64_t remap(Tracee& task, Range old, uint64_t size, uint64_t flags, uint64_t target);
  uint64_t move_break(Tracee& task, uint64_t address);
  void take(Range range, bool is_settled);
  void forget(Range range);

  Ranges free_;
  // Code here needs no guard: its file has told us all patches, or a patch would change that file.
  Ranges settled_;
  Origins origins_;
  Range heap_;
  Range stack_{kStackEnd, kStackEnd};
  uint64_t stack_protection_ = 0;
  uint64_t mappings_end_;  // place() stays below this
};

}  // namespace tally::sim::os
