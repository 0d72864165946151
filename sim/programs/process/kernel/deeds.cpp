// Keeps Process::deeds.
#include <sys/syscall.h>

#include "core/draw.h"
#include "sim/programs/process/kernel/kernel.h"
#include "sim/programs/process/sockets/socket.h"

namespace tally::sim::os {
namespace {

bool is_socket(const Process& process, uint64_t number) {
  const auto found = process.descriptors.find(static_cast<int>(number));
  return found != process.descriptors.end() &&
         dynamic_cast<const Socket*>(found->second.file.get()) != nullptr;
}

}  // namespace

void begin_deeds(const Kernel& kernel, Process& process) {
  const Process* parent = kernel.find_process(process.parent);
  process.deeds = {.command = 1,
                   .is_in_background = process.actions[SIGINT].is_ignored() && parent != nullptr &&
                                       !parent->actions[SIGINT].is_ignored()};
  for (const std::string& word : process.arguments) {
    for (const char letter : word)
      process.deeds.command = draw(process.deeds.command, static_cast<uint8_t>(letter));
    process.deeds.command = draw(process.deeds.command, 0) | 1U;
  }
  process.began_ns = kernel.now_ns();
}

void note_deed(const Kernel& kernel, Thread& thread, int64_t result) {
  constexpr int64_t kSleepNsMin = 100'000'000;
  Deeds& deeds = thread.process->deeds;
  const int64_t last_ns = std::exchange(thread.returned_ns, kernel.now_ns());
  const bool is_long = last_ns > 0 && kernel.now_ns() - last_ns >= kSleepNsMin;
  switch (thread.call_number) {
    case SYS_listen:
    case SYS_accept:
    case SYS_accept4: deeds.has_served |= result >= 0; break;
    case SYS_fsync:
    case SYS_fdatasync: deeds.has_synced = true; break;
    // The C library looks for the socket of a name cache in any program.
    case SYS_connect: deeds.has_connected |= result != -ENOENT; break;
    case SYS_read:
    case SYS_readv:
    case SYS_recvfrom:
    case SYS_recvmsg:
      if (result > 0 && thread.task && is_socket(*thread.process, thread.task->registers.rdi))
        ++deeds.receive_count;
      break;
    case SYS_futex: deeds.has_slept |= is_long && result == -ETIMEDOUT; break;
    case SYS_nanosleep:
    case SYS_clock_nanosleep:
    case SYS_select:
    case SYS_pselect6:
    case SYS_poll:
    case SYS_ppoll:
    case SYS_epoll_wait:
    case SYS_epoll_pwait: deeds.has_slept |= is_long && result == 0; break;
    default: break;
  }
}

Deeds deeds_of(const Kernel& kernel, const Process& process) {
  Deeds deeds = process.deeds;
  deeds.age_ns = kernel.now_ns() - process.began_ns;
  return deeds;
}

Death with_deeds(const Kernel& kernel, const Process& process, Death death) {
  death.deeds = deeds_of(kernel, process);
  const Process* parent = kernel.find_process(process.parent);
  if (parent == nullptr) return death;
  death.parent_program = parent->program.substr(parent->program.rfind('/') + 1);
  death.is_awaited = std::ranges::any_of(kernel.threads(), [&](const auto& thread) {
    return thread->process.get() == parent && thread->wait &&
           (thread->call_number == SYS_wait4 || thread->call_number == SYS_waitid);
  });
  return death;
}

}  // namespace tally::sim::os
