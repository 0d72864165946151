#include "sim/programs/process/kernel/memory_limit.h"

#include <set>

#include "sim/programs/process/kernel/kernel.h"

namespace tally::sim::os {
namespace {

struct MemoryUse {
  uint64_t bytes = 0;
  Process* largest = nullptr;
};

MemoryUse measure_memory(const Kernel& kernel, uint64_t more_bytes,
                         uint64_t (Tracee::*bytes_of_task)() const) {
  MemoryUse use;
  uint64_t largest_bytes = 0;
  std::set<uint64_t> seen;
  for (const auto& thread : kernel.threads()) {
    if (!thread->task || !seen.insert(thread->process->memory_id).second) continue;
    uint64_t bytes = (*thread->task.*bytes_of_task)();
    if (thread->process == kernel.current->process) bytes += more_bytes;
    use.bytes += bytes;
    if (bytes < largest_bytes) continue;
    largest_bytes = bytes;
    use.largest = thread->process.get();
  }
  return use;
}

}  // namespace

void MemoryLimit::enforce(uint64_t more_bytes) {
  constexpr uint64_t kNearBytes = 512 << 20;
  // Policies: more than Linux's counters are off, and faster than a thread can get new pages.
  constexpr uint64_t kRoughBytes = 16 << 20;
  constexpr uint64_t kBytesPerNs = 16;
  const uint64_t limit = kernel_.options.memory_bytes;
  more_bytes = std::min(more_bytes, limit);
  for (;;) {
    const uint64_t bound =
        inherited_bytes_ + measure_memory(kernel_, more_bytes, &Tracee::resident_bytes).bytes;
    is_near_ = bound + std::min(kNearBytes, limit / 2) > limit;
    const uint64_t left = limit - std::min(limit, bound + kRoughBytes);
    due_at_ = std::chrono::steady_clock::now() + std::chrono::nanoseconds(left / kBytesPerNs);
    if (left > 0) return;
    // Linux counts a page that a copy shares with its original only in part, or not at all.
    if (inherited_bytes_ > 0) throw Breakdown{"the memory of a copy cannot be measured"};
    const MemoryUse use = measure_memory(kernel_, more_bytes, &Tracee::own_bytes);
    if (use.bytes <= limit) return;
    kernel_.remark(fmt::format("the machine's {} MiB of memory are used up, so Linux kills {}",
                               limit >> 20, use.largest->program));
    use.largest->is_out_of_memory = true;
    kernel_.end_process(*use.largest, SIGKILL);
  }
}

void MemoryLimit::enforce_if_due() {
  if (std::chrono::steady_clock::now() >= due_at_) enforce();
}

}  // namespace tally::sim::os
