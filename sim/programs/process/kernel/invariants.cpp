// What holds for a kernel between any two turns, whatever its programs do.
#include <set>

#include "core/check.h"
#include "sim/programs/process/kernel/kernel.h"

namespace tally::sim::os {
namespace {

// Returns the ids of the processes that have a living thread.
std::set<int> check_threads(const Kernel& kernel, int last_id) {
  std::set<int> tids;
  std::set<int> pids;
  for (const auto& thread : kernel.threads()) {
    const int tid = thread->tid;
    // Only a living thread waits, and a futex or a lock is part of a wait.
    CHECK(thread->task || !thread->wait, "the ended thread {} waits", tid);
    CHECK(thread->wait || !thread->futex, "thread {} is on a futex, but does not wait", tid);
    CHECK(thread->wait || !thread->lock_holder, "thread {} wants a lock, but does not wait", tid);
    if (!thread->task) continue;
    // A living thread has an id of its own, and a living process.
    CHECK(tid <= last_id && tids.insert(tid).second, "the id {} is not that of one thread", tid);
    const Process& process = *thread->process;
    CHECK(kernel.find_process(process.pid) == &process && !process.exit_status,
          "thread {} outlives its process", tid);
    CHECK(thread->tracer == 0 || !kernel.processes().at(thread->tracer)->exit_status,
          "the tracer of thread {} has ended", tid);
    pids.insert(process.pid);
  }
  return pids;
}

// No two owners hold locks that exclude each other.
void check_locks(const Inode& file) {
  for (const FileLock& one : file.locks) {
    const auto excludes_it = [&](const FileLock& other) { return other.excludes(one); };
    CHECK(std::ranges::none_of(file.locks, excludes_it), "two locks of {} conflict", file.path());
  }
}

void check_process(const Kernel& kernel, const Process& process, bool has_thread) {
  const int pid = process.pid;
  // A process ends with its last thread, and then keeps only its status.
  CHECK(has_thread != process.exit_status.has_value(), "process {} has no thread", pid);
  CHECK(has_thread || (process.descriptors.empty() && process.timers.empty()),
        "the ended process {} keeps descriptors or timers", pid);
  // The simulator adopts the orphans that nobody else does, and reaps them at once.
  const Process* parent = kernel.find_process(process.parent);
  CHECK(parent != nullptr ? !parent->exit_status : process.parent == kNoParent && has_thread,
        "nobody can wait for process {}", pid);
  for (const auto& [number, descriptor] : process.descriptors) {
    const OpenFile* file = descriptor.file.get();
    CHECK(number >= 0 && file != nullptr, "process {} has a bad descriptor {}", pid, number);
    if (file->inode) check_locks(*file->inode);
    if (const auto* pipe = dynamic_cast<const PipeEnd*>(file)) pipe->queue->check_invariants();
  }
}

}  // namespace

void Kernel::check_invariants() const {
  const std::set<int> living = check_threads(*this, last_id_);
  for (const auto& [pid, process] : processes_)
    check_process(*this, *process, living.contains(pid));
  queues.check_invariants();
  volume.check_invariants();
  sockets->check_invariants();
}

}  // namespace tally::sim::os
