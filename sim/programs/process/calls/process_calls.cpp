// The calls that start, end, name and wait for processes and threads.
#include <asm/prctl.h>
#include <sched.h>
#include <sys/prctl.h>
#include <sys/wait.h>

#include "sim/programs/process/calls/calls.h"
#include "sim/programs/process/tracer/address_space.h"

namespace tally::sim::os {
namespace {

// A pidfd.
class ProcessFile final : public OpenFile {
 public:
  ProcessFile(const Kernel& kernel, int process_id, int open_flags)
      : OpenFile(O_RDWR | open_flags), pid(process_id), kernel_(kernel) {}
  uint32_t events() override {
    const Process* process = kernel_.find_process(pid);
    return process == nullptr || process->exit_status ? POLLIN : 0;
  }
  uint64_t edge_count(uint32_t) override { return events(); }

  const int pid;  // no id is ever used twice

 private:
  const Kernel& kernel_;
};

int64_t sys_clone(const Call& call, uint32_t flags, Address stack, Address parent_tid,
                  Address child_tid, Address tls) {
  constexpr uint32_t kOfThread = CLONE_THREAD | CLONE_FS | CLONE_FILES | CLONE_SIGHAND;
  constexpr uint32_t kKnown = CSIGNAL | CLONE_VM | CLONE_VFORK | CLONE_SYSVSEM | CLONE_SETTLS |
                              CLONE_PARENT_SETTID | CLONE_CHILD_SETTID | CLONE_CHILD_CLEARTID |
                              CLONE_DETACHED | CLONE_PIDFD;
  Kernel& kernel = call.kernel;
  const bool is_thread = (flags & CLONE_THREAD) != 0;
  // LeakSanitizer's helper gets copies of the descriptors, because the program stands still.
  const bool is_tracer = flags == (CLONE_VM | CLONE_FS | CLONE_FILES | CLONE_UNTRACED);
  if (!is_tracer && (flags & ~kKnown) != (is_thread ? kOfThread : 0)) {
    kernel.lack(fmt::format("clone with the flags {:#x}", flags), EINVAL);
  }
  require(!is_thread || (flags & CLONE_PIDFD) == 0, EINVAL);
  require(kernel.threads().size() < call.process.limit(RLIMIT_NPROC).rlim_cur, EAGAIN);
  std::unique_ptr<Tracee> task = call.task.clone(flags & CLONE_VM);
  task->registers.rax = 0;
  if (stack != 0) task->registers.rsp = stack;
  if (flags & CLONE_SETTLS) task->registers.fs_base = tls;
  const auto process = is_thread ? call.thread.process : kernel.add_process(call.process);
  const int tid = is_thread ? kernel.new_id() : process->pid;
  Thread& child = kernel.add_thread(process, std::move(task), tid);
  child.name = call.thread.name;
  child.mask = call.thread.mask;
  child.scheduling = call.thread.scheduling;
  if (child.scheduling.policy & SCHED_RESET_ON_FORK) child.scheduling = {child.scheduling.affinity};
  if (!is_thread) {
    process->parent = call.process.pid;
    process->exit_signal = (flags & CSIGNAL) < NSIG ? static_cast<int>(flags & CSIGNAL) : 0;
    child.signal_stack = call.thread.signal_stack;
    child.interrupted_vectors = call.thread.interrupted_vectors;
  }
  if (flags & CLONE_VM) process->memory_id = call.process.memory_id;
  if ((flags & CLONE_VM) == 0) process->code = std::make_shared<Code>(*process->code);
  process->code->has_threads |= is_thread;
  if (flags & CLONE_PARENT_SETTID) call.give(parent_tid, tid);
  if (flags & CLONE_PIDFD) {
    call.give(parent_tid, call.process.add(std::make_shared<ProcessFile>(kernel, tid, 0), true));
  }
  if (flags & CLONE_CHILD_SETTID) child.task->put(child_tid, tid);
  if (flags & CLONE_CHILD_CLEARTID) child.clear_tid_address = child_tid;
  if ((flags & CLONE_VFORK) == 0) return tid;
  const auto attempt = [process, memory_id = process->memory_id] {
    return process->exit_status || process->memory_id != memory_id ? process->pid : kWaits;
  };
  return call.wait({.attempt = attempt, .signal_result = kWaits});
}

std::vector<std::string> read_text_list(const Call& call, Address list) {
  std::vector<std::string> texts;
  for (; list != 0 && call.task.get<Address>(list) != 0; list += 8) {
    texts.push_back(call.task.read_text(call.task.get<Address>(list), 128 << 10, E2BIG));
  }
  return texts;
}

int sys_execveat(const Call& call, int directory, Text path, Address arguments, Address environment,
                 int flags) {
  const InodePtr file = call.existing(directory, path, flags);
  execute(call.kernel, call.thread, file, directory == AT_FDCWD ? path : file->path(),
          read_text_list(call, arguments), read_text_list(call, environment));
  return 0;
}

int sys_exit_group(const Call& call, int code) {
  const bool is_in_handler =
      call.thread.task && call.thread.last_fault != 0 &&
      std::ranges::any_of(stack_of(call.kernel, call.thread).frames, &StackFrame::is_interrupted);
  if (is_in_handler) note_crash(call.kernel, call.process);
  call.kernel.end_process(call.process, (code & 0xff) << 8,
                          is_in_handler ? call.thread.last_fault : 0);
  return 0;
}

int sys_exit(const Call& call, int code) {
  call.kernel.end_thread(call.thread);
  for (const auto& other : call.kernel.threads()) {
    if (other->task && other->process == call.thread.process) return 0;
  }
  return sys_exit_group(call, code);
}

// `pid` is as for wait4(). `report` gets the id and the status of the child, or zeros.
int64_t wait_for_child(const Call& call, int pid, int options,
                       const std::function<int64_t(int, int)>& report) {
  const Thread* traced = call.kernel.find_thread(pid);
  if (traced != nullptr && traced->tracer == call.process.pid)
    return report(pid, W_STOPCODE(SIGSTOP));
  return call.repeat(true, 0, [=]() -> int64_t {
    bool has_child = false;
    for (const auto& [id, child] : call.kernel.processes()) {
      const bool is_meant =
          pid == -1 || pid == id || -child->group == (pid == 0 ? -call.process.group : pid);
      if (child->parent != call.process.pid || !is_meant) continue;
      has_child = true;
      if (!child->exit_status && child->stop_status &&
          (options & (child->is_stopped ? WSTOPPED : WCONTINUED)) != 0) {
        const int status = *child->stop_status;
        if ((options & WNOWAIT) == 0) child->stop_status.reset();
        return report(id, status);
      }
      if (!child->exit_status) continue;
      const int64_t result = report(id, *child->exit_status);
      if ((options & WNOWAIT) != 0) return result;
      call.process.children_cpu_ns += child->cpu_ns + child->children_cpu_ns;
      call.kernel.reap(id);
      return result;
    }
    return !has_child ? -ECHILD : (options & WNOHANG) != 0 ? report(0, 0) : -EAGAIN;
  });
}

int64_t sys_wait4(const Call& call, int pid, Address out, int options, Address usage) {
  return wait_for_child(call, pid, options, [=](int child, int status) {
    if (child != 0) call.give(out, status);
    rusage used{};
    if (const Process* process = usage != 0 ? call.kernel.find_process(child) : nullptr) {
      used.ru_utime = to_timeval(process->cpu_ns + process->children_cpu_ns);
      call.kernel.make_up_routinely(kUseOfMemory);
    }
    call.give(usage, used);
    return child;
  });
}

int64_t sys_waitid(const Call& call, int kind, int id, Address out, int options) {
  require(kind >= P_ALL && kind <= P_PIDFD && id >= 0, EINVAL);
  const auto file = kind == P_PIDFD ? call.file<ProcessFile>(id, EBADF) : nullptr;
  const int pid = file ? file->pid : kind == P_ALL ? -1 : kind == P_PID ? id : -id;
  const bool fails_soon = file && !file->blocks() && (options & WNOHANG) == 0;
  if (fails_soon) options |= WNOHANG;
  return wait_for_child(call, pid, options, [=](int child, int status) {
    require(child != 0 || !fails_soon, EAGAIN);
    siginfo_t info = signal_info(SIGCHLD, WIFEXITED(status) ? CLD_EXITED : CLD_KILLED, child);
    info.si_uid = call.kernel.owner_of(child).user;
    info.si_status = WEXITSTATUS(status) | WTERMSIG(status);
    if (WIFSTOPPED(status) || WIFCONTINUED(status)) {
      info.si_code = WIFSTOPPED(status) ? CLD_STOPPED : CLD_CONTINUED;
      info.si_status = WIFSTOPPED(status) ? WSTOPSIG(status) : SIGCONT;
    }
    return call.give(out, child == 0 ? signal_info(0, 0, 0) : info);
  });
}

Process& named_process(const Call& call, int pid) {
  Process* process = pid == 0 ? &call.process : call.kernel.find_process(pid);
  require(process != nullptr, ESRCH);
  return *process;
}

int sys_pidfd_open(const Call& call, int pid, int flags) {
  require(pid > 0 && (flags & ~O_NONBLOCK) == 0, EINVAL);
  const auto file = std::make_shared<ProcessFile>(call.kernel, named_process(call, pid).pid, flags);
  return call.process.add(file, true);
}

int sys_pidfd_send_signal(const Call& call, int number, int signal, Address info, int flags) {
  require(flags == 0, EINVAL);
  const InodePtr& directory = call.file(number)->inode;
  const bool is_in_proc = directory && directory->pid != 0;
  Process& process =
      named_process(call, is_in_proc ? directory->pid : call.file<ProcessFile>(number, EBADF)->pid);
  queue_signal(
      call.kernel, process, nullptr,
      info != 0 ? call.task.get<siginfo_t>(info) : signal_info(signal, SI_USER, call.process));
  return 0;
}

int64_t sys_prlimit(const Call& call, int pid, int resource, Address limit, Address old) {
  Process& process = named_process(call, pid);
  require(resource >= 0 && resource < RLIM_NLIMITS, EINVAL);
  const rlimit before = process.limit(resource);
  if (limit != 0) {
    const auto given = call.task.get<rlimit>(limit);
    require(given.rlim_cur <= given.rlim_max, EINVAL);
    require(given.rlim_max <= before.rlim_max, EPERM);
    const bool is_unwatched =
        resource == RLIMIT_AS || resource == RLIMIT_DATA || resource == RLIMIT_CPU;
    if (is_unwatched && given.rlim_cur != RLIM_INFINITY) {
      const std::string what = "limits for the memory or the time of a process";
      // Python reports EPERM in other words, so its failure would not lead to a refusal.
      if (call.kernel.policies().reports_all_lacks) call.kernel.lack(what, EPERM);
      return call.kernel.refuse(what, EPERM);
    }
    process.limits[resource] = given;
    Thread* thread = resource == RLIMIT_STACK ? call.kernel.last_thread_of(process) : nullptr;
    if (thread != nullptr)
      thread->task->space().grow_stack(*thread->task, stack_bytes_of(call.kernel, process));
  }
  return call.give(old, before);
}

int64_t sys_prctl(const Call& call, int option, uint64_t value, uint64_t size) {
  constexpr int kSetVma = 0x53564d41;
  constexpr int kGetAuxv = 0x41555856;
  // The options that set and get each, and its first value.
  constexpr std::array<int, 3> kSettings[] = {{PR_SET_DUMPABLE, PR_GET_DUMPABLE, 1},
                                              {PR_SET_NO_NEW_PRIVS, PR_GET_NO_NEW_PRIVS, 0},
                                              {PR_SET_THP_DISABLE, PR_GET_THP_DISABLE, 0},
                                              {PR_SET_TIMERSLACK, PR_GET_TIMERSLACK, 50'000}};
  for (const auto& [setter, getter, first] : kSettings) {
    if (option == getter) return call.process.settings.try_emplace(getter, first).first->second;
    if (option != setter) continue;
    call.process.settings[getter] = static_cast<int64_t>(value & INT32_MAX);
    return 0;
  }
  User& user = call.process.user;
  switch (option) {
    case PR_SET_NAME: call.thread.name = call.task.read_text(value).substr(0, 15); return 0;
    case PR_GET_NAME: call.task.write(value, call.thread.name + '\0'); return 0;
    case PR_SET_PDEATHSIG:
      require(value <= 64, EINVAL);
      call.process.parent_death_signal = static_cast<int>(value);
      return 0;
    case kSdkMessageOption:
      require(call.kernel.options.on_sdk_line != nullptr, EINVAL);
      call.kernel.options.on_sdk_line(call.task.read(value, size));
      return 0;
    case PR_GET_PDEATHSIG: return call.give(value, call.process.parent_death_signal);
    case PR_SET_CHILD_SUBREAPER: call.process.adopts_orphans = value != 0; return 0;
    case PR_GET_CHILD_SUBREAPER: return call.give(value, int{call.process.adopts_orphans});
    case PR_SET_KEEPCAPS:
      if (user.uid.effective == 0) user.keeps_capabilities = value != 0;
      call.process.settings[PR_GET_KEEPCAPS] = value != 0 ? 1 : 0;
      return 0;
    case PR_GET_KEEPCAPS: return call.process.settings[PR_GET_KEEPCAPS];
    case PR_CAPBSET_DROP:
    case PR_SET_SECUREBITS:
      require(user.is_privileged(), EPERM);
      call.kernel.make_up(kCapabilities);
      return 0;
    case PR_CAP_AMBIENT:
      require(size <= 40, EINVAL);
      return value == PR_CAP_AMBIENT_RAISE && !user.is_privileged() ? -EPERM : 0;
    case PR_CAPBSET_READ:
      require(value <= 40, EINVAL);
      return call.kernel.options.image ? int64_t{kContainerCapabilities} >> value & 1 : 1;
    case PR_GET_SECUREBITS:
    case PR_SET_PTRACER: return 0;
    // A kernel can be built without these.
    case PR_GET_SECCOMP:
    case PR_SET_SECCOMP:
    case kGetAuxv:
    case kSetVma: return -EINVAL;
    default: call.kernel.lack(fmt::format("prctl {}", option), EINVAL);
  }
}

int64_t sys_arch_prctl(const Call& call, int option, Address value) {
  Registers& state = call.task.registers;
  require(value < uint64_t{1} << 47, EPERM);
  switch (option) {
    case ARCH_SET_FS: state.fs_base = value; return 0;
    case ARCH_SET_GS: state.gs_base = value; return 0;
    case ARCH_GET_FS: return call.give(value, state.fs_base);
    case ARCH_GET_GS: return call.give(value, state.gs_base);
    default: return -EINVAL;  // no shadow stacks, no AMX
  }
}

int64_t sys_sched_yield(const Call& call) {
  return call.wait({.deadline_ns = call.after_ns(call.kernel.scheduler.next_yield_ns(call.thread)),
                    .signal_result = 0});
}

}  // namespace

void add_process_calls(CallTable& table) {
  table.add("clone", sys_clone);
  table.add("fork", [](const Call& call) { return sys_clone(call, SIGCHLD, 0, 0, 0, 0); });
  table.add("vfork", [](const Call& call) {
    return sys_clone(call, CLONE_VM | CLONE_VFORK | SIGCHLD, 0, 0, 0, 0);
  });
  table.add("execveat", sys_execveat);
  table.add("execve", [](const Call& call, Text path, Address arguments, Address environment) {
    return sys_execveat(call, AT_FDCWD, path, arguments, environment, 0);
  });
  table.add("exit", sys_exit);
  table.add("exit_group", sys_exit_group);
  table.add("wait4", sys_wait4);
  table.add("waitid", sys_waitid);
  table.add("pidfd_open", sys_pidfd_open);
  table.add("pidfd_send_signal", sys_pidfd_send_signal);
  table.add("sched_yield", sys_sched_yield);
  table.add("prctl", sys_prctl);
  table.add("arch_prctl", sys_arch_prctl);
  table.add("prlimit64", sys_prlimit);
  table.add("getrlimit", [](const Call& call, int resource, Address out) {
    return sys_prlimit(call, 0, resource, 0, out);
  });
  table.add("setrlimit", [](const Call& call, int resource, Address limit) {
    return sys_prlimit(call, 0, resource, limit, 0);
  });
  table.add("getpid", [](const Call& call) { return call.process.pid; });
  table.add("getppid", [](const Call& call) { return call.kernel.parent_id(call.process); });
  table.add("gettid", [](const Call& call) { return call.thread.tid; });
  table.add("getpgrp", [](const Call& call) { return call.process.group; });
  table.add("getpgid", [](const Call& call, int pid) { return named_process(call, pid).group; });
  table.add("getsid", [](const Call& call, int pid) { return named_process(call, pid).session; });
  table.add("setpgid", [](const Call& call, int pid, int group) {
    require(group >= 0, EINVAL);
    Process& process = named_process(call, pid);
    process.group = group == 0 ? process.pid : group;
    return 0;
  });
  table.add("setsid", [](const Call& call) {
    require(call.process.group != call.process.pid, EPERM);
    call.process.terminal.reset();
    return call.process.session = call.process.group = call.process.pid;
  });
}

}  // namespace tally::sim::os
