// The calls that ask about the machine, and those that it refuses.
#include <linux/membarrier.h>
#include <sched.h>
#include <sys/sysinfo.h>
#include <sys/utsname.h>

#include <cstring>

#include "sim/process/calls.h"

namespace tally::sim::os {
namespace {

int64_t sys_uname(const Call& call, Address out) {
  utsname names{"Linux", "", "", "#1 SMP", "x86_64", "(none)"};
  call.kernel.host_name().copy(names.nodename, sizeof names.nodename - 1);
  kKernelRelease.copy(names.release, sizeof names.release - 1);
  return call.give(out, names);
}

int64_t sys_sysinfo(const Call& call, Address out) {
  struct sysinfo facts;
  std::memset(&facts, 0, sizeof facts);
  facts.uptime = call.kernel.now_ns() / kSecondNs;
  facts.totalram = call.kernel.options.memory_bytes;
  facts.freeram = call.kernel.options.memory_bytes / 4 * 3;
  facts.procs = static_cast<uint16_t>(call.kernel.threads.size());
  facts.mem_unit = 1;
  return call.give(out, facts);
}

int sys_sched_getaffinity(const Call& call, int, size_t size, Address out) {
  require(size >= 8, EINVAL);
  call.give(out, ~uint64_t{0} >> (64 - call.kernel.options.processor_count));
  return 8;
}

template <int kOfRealTime>
int priority_bound(const Call&, int policy) {
  if (policy == SCHED_FIFO || policy == SCHED_RR) return kOfRealTime;
  return policy >= SCHED_OTHER && policy <= SCHED_DEADLINE ? 0 : -EINVAL;
}

}  // namespace

void add_fact_calls(CallTable& table) {
  table.add("uname", sys_uname);
  table.add("sysinfo", sys_sysinfo);
  table.add("getrandom", [](const Call& call, Address out, size_t count) {
    return Buffers(out, count)
        .scatter(call, call.kernel.random_bytes(std::min<size_t>(count, 1 << 25)));
  });

  table.add("sched_getaffinity", sys_sched_getaffinity);
  table.add("getcpu", [](const Call& call, Address processor, Address node) {
    call.give(node, 0);
    return call.give(processor, 0);
  });
  table.add("sched_getparam", [](const Call& call, int, Address out) { return call.give(out, 0); });
  table.add("sched_get_priority_min", priority_bound<1>);
  table.add("sched_get_priority_max", priority_bound<99>);
  table.add("getpriority", [](const Call& call) { return 20 - call.process.niceness; });
  // Linux keeps one for each thread, so a thread may set what another has exceeded.
  table.add("setpriority", [](const Call& call, int, int, int niceness) {
    require(niceness >= 0, EACCES);
    call.process.niceness = std::min(niceness, 19);
    return 0;
  });
  // Only one thread runs at a time, so every call is a barrier.
  table.add("membarrier",
            [](const Call&, int command) { return command == MEMBARRIER_CMD_QUERY ? 0x7f : 0; });
  // The seed alone decides who runs, and nothing is swapped.
  table.add(
      "sched_getscheduler sched_setscheduler sched_setparam sched_setaffinity "
      "ioprio_get ioprio_set mlock mlock2 munlock mlockall munlockall",
      [](const Call&) { return 0; });

  // These need more than the root of a container on many real machines too.
  table.add(
      "mount umount2 unshare setns sethostname settimeofday "
      "clock_settime reboot bpf perf_event_open userfaultfd ptrace",
      refuse_call<EPERM>);
  // The libraries that make these calls always have another way.
  table.add("rseq clone3 fchmodat2", [](const Call&) { return -ENOSYS; });
  // Older or smaller kernels do not have these, so most programs can do without.
  table.add(
      "io_uring_setup openat2 seccomp landlock_create_ruleset pkey_alloc "
      "get_mempolicy set_mempolicy mbind name_to_handle_at",
      refuse_call<ENOSYS>);
  table.add("splice", refuse_call<EINVAL>);
  table.add(
      "getxattr lgetxattr fgetxattr setxattr lsetxattr fsetxattr listxattr llistxattr "
      "flistxattr removexattr lremovexattr fremovexattr",
      refuse_call<ENOTSUP>);
}

}  // namespace tally::sim::os
