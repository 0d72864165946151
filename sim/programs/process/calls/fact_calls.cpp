// The calls that ask about the machine, and those that it refuses.
#include <linux/membarrier.h>
#include <sys/sysinfo.h>
#include <sys/utsname.h>

#include <cstring>

#include "sim/programs/process/calls/calls.h"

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
  facts.procs = static_cast<uint16_t>(call.kernel.threads().size());
  facts.mem_unit = 1;
  call.kernel.make_up_routinely(kUseOfMemory);
  call.kernel.make_up_routinely(kLoad);
  return call.give(out, facts);
}

// `ls` and copies of files only look for extended attributes, which must not excuse a failed test.
template <int kIfNone, int kFlags>
int read_path_attributes(const Call& call, Text path) {
  if (!call.kernel.policies().has_workstation_defaults) return refuse_call<ENOTSUP>(call);
  return call.find(AT_FDCWD, path, kFlags).inode ? kIfNone : -ENOENT;
}

template <int kIfNone>
void add_attribute_readers(CallTable& table, const std::string& name) {
  table.add(name, read_path_attributes<kIfNone, 0>);
  table.add("l" + name, read_path_attributes<kIfNone, AT_SYMLINK_NOFOLLOW>);
  table.add("f" + name, [](const Call& call, int number) {
    return call.file(number) && call.kernel.policies().has_workstation_defaults
               ? kIfNone
               : refuse_call<ENOTSUP>(call);
  });
}

}  // namespace

void add_fact_calls(CallTable& table) {
  table.add("uname", sys_uname);
  table.add("sysinfo", sys_sysinfo);
  table.add("getrandom", [](const Call& call, Address out, size_t count) {
    return Buffers(out, count)
        .scatter(call, call.kernel.random_bytes(std::min<size_t>(count, 1 << 25)));
  });

  // Only one thread runs at a time, so every call is a barrier.
  table.add("membarrier", [](const Call&, uint32_t command) {
    constexpr uint32_t kAll = 0x7f;
    require(command <= kAll && (command & (command - 1)) == 0, EINVAL);
    return command == MEMBARRIER_CMD_QUERY ? kAll : 0;
  });

  // These need more than the root of a container on many real machines too.
  table.add(
      "mount umount2 unshare setns sethostname settimeofday "
      "clock_settime reboot bpf perf_event_open userfaultfd",
      refuse_call<EPERM>);
  // The libraries that make these calls always have another way.
  table.add("rseq clone3 fchmodat2 pkey_alloc", [](const Call&) { return -ENOSYS; });
  // Older or smaller kernels do not have these, so most programs can do without.
  table.add(
      "io_uring_setup openat2 seccomp landlock_create_ruleset "
      "get_mempolicy set_mempolicy mbind name_to_handle_at",
      refuse_call<ENOSYS>);
  table.add("splice", refuse_call<EINVAL>);
  add_attribute_readers<-ENODATA>(table, "getxattr");
  add_attribute_readers<0>(table, "listxattr");
  table.add("setxattr lsetxattr fsetxattr removexattr lremovexattr fremovexattr",
            refuse_call<ENOTSUP>);
}

}  // namespace tally::sim::os
