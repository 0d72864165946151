#include "sim/programs/process/tracer/tasks.h"

#include <asm/prctl.h>
#include <fmt/format.h>
#include <sched.h>
#include <signal.h>
#include <sys/socket.h>
#include <sys/syscall.h>
#include <sys/un.h>
#include <time.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <atomic>

#include "sim/programs/process/tracer/processor.h"
#include "sim/programs/process/tracer/tracee.h"

namespace tally::sim {
namespace os {
namespace {

std::array<std::atomic<pid_t>, 2048> task_pids;  // 0 in a free place
size_t task_count = 0;
cpu_set_t allowed_processors;
cpu_set_t chosen_processor;
RealFd processor_claim;
struct sigaction earlier_fault_action;

// Simulators keep apart by claiming processors. A claim is an abstract name of a socket that never
// listens, because such a name needs no file, and ends with its process.
size_t claim_processor() {
  const auto current = static_cast<size_t>(std::max(sched_getcpu(), 0));
  processor_claim = RealFd(socket(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0));
  for (int sharers = 0; sharers < 8; ++sharers) {
    for (size_t i = 0; i < CPU_SETSIZE; ++i) {
      const size_t processor = (current + i) % CPU_SETSIZE;
      if (!CPU_ISSET(processor, &allowed_processors)) continue;
      sockaddr_un name{AF_UNIX, {}};
      fmt::format_to(name.sun_path + 1, "tallysim-processor-{}-{}", processor, sharers);
      const auto* address = reinterpret_cast<sockaddr*>(&name);
      if (bind(processor_claim.get(), address, sizeof name) == 0) return processor;
    }
  }
  return current;
}

void allow_own_cpuid() { syscall(SYS_arch_prctl, ARCH_SET_CPUID, 1); }

// The instruction is repeated afterwards, so a real fault comes again, and goes where it belongs.
void on_own_fault(int signal, siginfo_t* info, void* /*context*/) {
  if (info->si_code == SI_KERNEL && syscall(SYS_arch_prctl, ARCH_GET_CPUID, 0) == 0)
    return allow_own_cpuid();
  sigaction(signal, &earlier_fault_action, nullptr);
  if (info->si_code <= 0) raise(signal);  // a process has sent it
}

// Tracees trap CPUID. Unless we do too, Linux writes a model-specific register at each switch
// between us, which takes a quarter of a stop's time on a virtual machine. If one of our libraries
// executes CPUID, that ends the trapping until the next task is added.
void trap_own_cpuid() {
  sigset_t blocked;
  sigprocmask(SIG_BLOCK, nullptr, &blocked);
  if (sigismember(&blocked, SIGSEGV) != 0) return;
  cpuid_answer(0, 0);  // only its first call asks the processor
  struct sigaction action {};
  action.sa_sigaction = on_own_fault;
  action.sa_flags = SA_SIGINFO | SA_ONSTACK;
  struct sigaction earlier {};
  sigaction(SIGSEGV, &action, &earlier);
  if (earlier.sa_sigaction != on_own_fault) earlier_fault_action = earlier;
  syscall(SYS_arch_prctl, ARCH_SET_CPUID, 0);
}

}  // namespace

void check_room_for_task() {
  if (task_count < task_pids.size()) return;
  throw Breakdown{fmt::format("the programs have more than {} threads", task_pids.size())};
}

void add_task(pid_t pid) {
  if (task_count++ == 0) {
    sched_getaffinity(0, sizeof allowed_processors, &allowed_processors);
    CPU_ZERO(&chosen_processor);
    const size_t processor = claim_processor();
    CPU_SET(processor, &chosen_processor);
    // Later tasks inherit this.
    for (const pid_t task : {0, pid}) sched_setaffinity(task, sizeof(cpu_set_t), &chosen_processor);
  }
  *std::find(task_pids.begin(), task_pids.end(), 0) = pid;
  trap_own_cpuid();
}

void remove_task(pid_t pid) {
  *std::find(task_pids.begin(), task_pids.end(), pid) = 0;
  if (--task_count > 0) return;
  sched_setaffinity(0, sizeof allowed_processors, &allowed_processors);
  processor_claim = RealFd();
  allow_own_cpuid();
}

void forget_tasks() {
  std::ranges::fill(task_pids, 0);
  task_count = 0;
  allow_own_cpuid();
}

}  // namespace os

Duration running_programs_cpu_time() {
  Duration sum{0};
  for (const pid_t pid : os::task_pids) {
    clockid_t clock = 0;
    timespec used{};
    if (pid == 0 || clock_getcpuclockid(pid, &clock) != 0) continue;
    clock_gettime(clock, &used);
    sum += std::chrono::seconds(used.tv_sec) + Duration(used.tv_nsec);
  }
  return sum;
}

}  // namespace tally::sim
