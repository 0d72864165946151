// Futexes, on which threads and processes wait for each other.
#include <linux/futex.h>

#include "sim/programs/process/calls/calls.h"
#include "sim/programs/process/tracer/address_space.h"

namespace tally::sim::os {
namespace {

FutexKey futex_key(const Kernel& kernel, const Thread& thread, Address address, bool is_private) {
  require(address % 4 == 0, EINVAL);
  if (!is_private && thread.process->has_shared_memory &&
      thread.task->space().origins().at(address)) {
    for (const Mapping& mapping : thread.task->mappings()) {
      if (address < mapping.begin || address >= mapping.end || !mapping.is_shared()) continue;
      // A copy of the machine has other inodes, but the same addresses.
      const MappedFile* file = kernel.mapped_files.find(mapping);
      return {file != nullptr ? reinterpret_cast<uintptr_t>(file->data.get()) : ~mapping.inode,
              mapping.offset + address - mapping.begin};
    }
  }
  return {thread.process->memory_id, address};
}

int64_t wake_futex(Kernel& kernel, FutexKey key, int count_max, uint32_t bits = ~0U) {
  const std::vector<Thread*> waiters = kernel.queues.futex_waiters(key, count_max, bits);
  for (Thread* waiter : waiters) kernel.scheduler.finish_call(*waiter, 0);
  if (!waiters.empty()) kernel.note_work();
  return std::ssize(waiters);
}

// Changes the word as FUTEX_WAKE_OP says, and returns the result of the comparison.
bool apply_futex_operation(const Call& call, Address address, uint32_t code) {
  const auto old = call.task.get<int32_t>(address);
  int32_t operand = static_cast<int32_t>(code << 8) >> 20;
  if (code >> 31) operand = 1 << (operand & 31);
  const int32_t other = static_cast<int32_t>(code << 20) >> 20;
  const int64_t results[] = {operand, int64_t{old} + operand, old | operand, old & ~operand,
                             old ^ operand};
  const bool comparisons[] = {old == other, old != other,  (old < other),
                              old <= other, (old > other), old >= other};
  require((code >> 28 & 7) < std::size(results) && (code >> 24 & 15) < std::size(comparisons),
          ENOSYS);
  call.task.put(address, static_cast<int32_t>(results[code >> 28 & 7]));
  return comparisons[code >> 24 & 15];
}

int64_t sys_futex(const Call& call, Address address, int operation, int value, Address timeout,
                  Address second, uint32_t third) {
  Kernel& kernel = call.kernel;
  const bool is_private = (operation & FUTEX_PRIVATE_FLAG) != 0;
  const FutexKey key = futex_key(kernel, call.thread, address, is_private);
  const int second_count = static_cast<int>(timeout);
  switch (const int command = operation & FUTEX_CMD_MASK) {
    case FUTEX_WAIT:
    case FUTEX_WAIT_BITSET: {
      if (call.task.get<int>(address) != value) return -EAGAIN;
      int64_t deadline_ns = call.deadline_ns(timeout);
      if (timeout != 0 && command == FUTEX_WAIT_BITSET) {
        deadline_ns -= (operation & FUTEX_CLOCK_REALTIME) != 0 ? kernel.wall_ns() : kernel.now_ns();
      }
      kernel.queues.set_futex(call.thread,
                              {key, command == FUTEX_WAIT ? ~0U : third, kernel.call_count});
      return call.wait({{}, deadline_ns, -ETIMEDOUT, timeout == 0 ? kRestarts : -EINTR});
    }
    case FUTEX_WAKE: return wake_futex(kernel, key, std::max(value, 1));
    case FUTEX_WAKE_BITSET: return wake_futex(kernel, key, std::max(value, 1), third);
    case FUTEX_CMP_REQUEUE:
      if (call.task.get<uint32_t>(address) != third) return -EAGAIN;
      [[fallthrough]];
    case FUTEX_REQUEUE: {
      const int64_t woken = wake_futex(kernel, key, value);
      const std::vector<Thread*> moved = kernel.queues.futex_waiters(key, second_count, ~0U);
      for (Thread* waiter : moved) {
        const FutexKey target = futex_key(kernel, call.thread, second, is_private);
        kernel.queues.set_futex(*waiter, {target, waiter->futex->bits, waiter->futex->ordinal});
      }
      return woken + std::ssize(moved);
    }
    case FUTEX_WAKE_OP: {
      const int count = apply_futex_operation(call, second, third) ? second_count : 0;
      const int64_t woken = wake_futex(kernel, key, value);
      return woken + wake_futex(kernel, futex_key(kernel, call.thread, second, is_private), count);
    }
    default: kernel.lack("futexes with priority inheritance", ENOSYS);
  }
}

void release_robust_mutexes(Kernel& kernel, Thread& thread) {
  const Tracee& task = *thread.task;
  const Address head = thread.robust_list_address;
  Address entry = task.get<Address>(head) & ~Address{1};
  for (int i = 0; entry != head && i < ROBUST_LIST_LIMIT; ++i) {
    const Address address = entry + task.get<uint64_t>(head + 8);
    entry = task.get<Address>(entry) & ~Address{1};
    const auto word = task.get<uint32_t>(address);
    if ((word & FUTEX_TID_MASK) != static_cast<uint32_t>(thread.tid)) continue;
    task.put<uint32_t>(address, (word & FUTEX_WAITERS) | FUTEX_OWNER_DIED);
    wake_futex(kernel, futex_key(kernel, thread, address, false), 1);
  }
}

}  // namespace

void release_futexes(Kernel& kernel, Thread& thread) {
  try {
    if (thread.clear_tid_address != 0) {
      thread.task->put(thread.clear_tid_address, 0);
      wake_futex(kernel, futex_key(kernel, thread, thread.clear_tid_address, true), 1);
    }
    if (thread.robust_list_address != 0) release_robust_mutexes(kernel, thread);
  } catch (const Errno&) {
    // The thread has unmapped that memory, which Linux passes over too.
  } catch (const Breakdown& failure) {
    kernel.breakdown.text = failure.text;
  }
}

void add_futex_calls(CallTable& table) {
  table.add("futex", sys_futex);
  table.add("set_tid_address", [](const Call& call, Address address) {
    call.thread.clear_tid_address = address;
    return call.thread.tid;
  });
  table.add("set_robust_list", [](const Call& call, Address address) {
    call.thread.robust_list_address = address;
    return 0;
  });
}

}  // namespace tally::sim::os
