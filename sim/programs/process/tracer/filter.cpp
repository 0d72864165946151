// The whole list of what a task can ask of the real Linux. The tracer lets no call of a program
// come this far, so the filter guards against our own mistakes.
#include <linux/audit.h>
#include <linux/filter.h>
#include <linux/seccomp.h>
#include <sys/prctl.h>
#include <sys/syscall.h>
#include <unistd.h>

#include <array>
#include <cstddef>

#include "sim/programs/process/tracer/runtime.h"

namespace tally::sim::os {

bool install_filter() {
  // This runs between fork() and exec(), so it allocates nothing.
  std::array<sock_filter, 64> code{};
  uint16_t count = 0;
  const auto load = [&](uint32_t at) { code[count++] = {BPF_LD | BPF_W | BPF_ABS, 0, 0, at}; };
  const auto answer = [&](uint32_t action) { code[count++] = {BPF_RET | BPF_K, 0, 0, action}; };
  const auto skip = [&](uint64_t value, uint8_t if_equal, uint8_t otherwise) {
    code[count++] = {BPF_JMP | BPF_JEQ | BPF_K, if_equal, otherwise, static_cast<uint32_t>(value)};
  };
  const auto allow_if = [&](int value) {
    skip(static_cast<uint64_t>(value), 0, 1);
    answer(SECCOMP_RET_ALLOW);
  };
  const auto unless = [&](uint64_t value, uint32_t action) {
    skip(value, 1, 0);
    answer(action);
  };

  load(offsetof(seccomp_data, arch));
  unless(AUDIT_ARCH_X86_64, SECCOMP_RET_KILL_PROCESS);

  // The tracer makes these calls, with arguments of its own.
  constexpr uint64_t kAfterGate = kGateAddress + 2;
  load(offsetof(seccomp_data, instruction_pointer));
  unless(kAfterGate, SECCOMP_RET_TRACE);
  load(offsetof(seccomp_data, instruction_pointer) + 4);
  unless(kAfterGate >> 32, SECCOMP_RET_TRACE);
  load(offsetof(seccomp_data, nr));
  for (const int call :
       {SYS_open, SYS_close, SYS_mmap, SYS_munmap, SYS_mprotect, SYS_mremap, SYS_madvise, SYS_clone,
        SYS_execveat, SYS_arch_prctl, SYS_setitimer, SYS_pause}) {
    allow_if(call);
  }
  unless(SYS_prctl, SECCOMP_RET_TRACE);
  load(offsetof(seccomp_data, args[0]));
  for (const int option : {PR_SET_PDEATHSIG, PR_SET_PTRACER}) allow_if(option);
  answer(SECCOMP_RET_TRACE);

  const sock_fprog program{count, code.data()};
  // Before Linux 5.16, a filter without this flag slows its programs down against speculation.
  return prctl(PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0) == 0 &&
         (syscall(SYS_seccomp, SECCOMP_SET_MODE_FILTER, SECCOMP_FILTER_FLAG_SPEC_ALLOW, &program) ==
              0 ||
          prctl(PR_SET_SECCOMP, SECCOMP_MODE_FILTER, &program) == 0);
}

}  // namespace tally::sim::os
