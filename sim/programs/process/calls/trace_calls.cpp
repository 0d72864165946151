// As much of ptrace() as LeakSanitizer needs. Its helper shares the memory of the program, stops
// all threads, and reads their registers.
#include <elf.h>
#include <sys/ptrace.h>
#include <sys/uio.h>

#include "sim/programs/process/calls/calls.h"

namespace tally::sim::os {
namespace {

int64_t give_register_set(const Call& call, const Thread& thread, uint64_t kind, Address vector) {
  // The size of the larger sets depends on the real processor.
  require(kind == NT_PRSTATUS || kind == NT_FPREGSET, EINVAL);
  std::string bytes = kind == NT_PRSTATUS
                          ? std::string(bytes_of(thread.task->registers))
                          : thread.task->vector_state().substr(0, sizeof(user_fpregs_struct));
  auto place = call.task.get<iovec>(vector);
  bytes.resize(place.iov_len = std::min(place.iov_len, bytes.size()));
  call.task.write(reinterpret_cast<Address>(place.iov_base), bytes);
  return call.give(vector, place);
}

int64_t sys_ptrace(const Call& call, int request, int tid, uint64_t kind, Address data) {
  Thread* thread = call.kernel.find_thread(tid);
  if (thread == nullptr || thread->process.get() == &call.process ||
      thread->process->memory_id != call.process.memory_id)
    return refuse_call<EPERM>(call);
  const bool attaches = request == PTRACE_ATTACH;
  require(thread->tracer == (attaches ? 0 : call.process.pid), attaches ? EPERM : ESRCH);
  switch (request) {
    case PTRACE_ATTACH:
    case PTRACE_DETACH:
      thread->tracer = attaches ? call.process.pid : 0;
      call.kernel.queues.note_change(*thread);
      return 0;
    case PTRACE_GETREGS: return call.give(data, thread->task->registers);
    case PTRACE_GETREGSET: return give_register_set(call, *thread, kind, data);
    default: call.kernel.lack(fmt::format("ptrace {}", request), EIO);
  }
}

}  // namespace

void add_trace_calls(CallTable& table) { table.add("ptrace", sys_ptrace); }

}  // namespace tally::sim::os
