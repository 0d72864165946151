// The calls that send, block, handle and wait for signals. Process ids are only ever looked up
// among the machine's own.
#include <sys/signalfd.h>

#include "sim/programs/process/calls/calls.h"

namespace tally::sim::os {
namespace {

class SignalFile final : public OpenFile {
 public:
  SignalFile(Kernel& kernel, int open_flags) : OpenFile(open_flags), kernel_(kernel) {}

  int64_t read(size_t count_max, std::string& out) override {
    if (count_max < sizeof(signalfd_siginfo)) return -EINVAL;
    while (out.size() + sizeof(signalfd_siginfo) <= count_max) {
      const std::optional<siginfo_t> info = take_signal(*kernel_.current, wanted);
      if (!info) break;
      signalfd_siginfo one{};
      one.ssi_signo = static_cast<uint32_t>(info->si_signo);
      one.ssi_code = info->si_code;
      one.ssi_pid = static_cast<uint32_t>(info->si_pid);
      one.ssi_uid = info->si_uid;
      one.ssi_status = info->si_status;
      one.ssi_int = info->si_int;
      one.ssi_ptr = reinterpret_cast<uint64_t>(info->si_ptr);
      out += bytes_of(one);
    }
    return out.empty() ? -EAGAIN : std::ssize(out);
  }
  uint32_t events() override {
    return (pending_signals(*kernel_.current) & wanted) != 0 ? POLLIN : 0;
  }
  uint64_t edge_count(uint32_t) override { return kernel_.signal_count; }

  SignalSet wanted = 0;

 private:
  Kernel& kernel_;
};

int sys_signalfd4(const Call& call, int number, Address set, size_t, int flags) {
  const auto wanted = call.task.get<SignalSet>(set);
  if (number == -1) {
    number =
        call.process.add(std::make_shared<SignalFile>(call.kernel, O_RDWR | (flags & O_NONBLOCK)),
                         flags & O_CLOEXEC);
  }
  call.file<SignalFile>(number, EINVAL)->wanted = wanted;
  return number;
}

int64_t sys_sigaction(const Call& call, int signal, Address action, Address old) {
  require(signal >= 1 && signal <= 64, EINVAL);
  SignalAction& own = call.process.actions[static_cast<size_t>(signal)];
  const SignalAction before = own;
  if (action != 0) {
    require(signal != SIGKILL && signal != SIGSTOP, EINVAL);
    own = call.task.get<SignalAction>(action);
    while (own.is_ignored() && take_signal(call.thread, signal_bit(signal))) {
    }
  }
  return call.give(old, before);
}

int64_t sys_sigprocmask(const Call& call, int how, Address set, Address old) {
  const SignalSet before = call.thread.mask & ~signal_bit(SIGKILL) & ~signal_bit(SIGSTOP);
  if (set != 0) {
    const auto given = call.task.get<SignalSet>(set);
    require(how == SIG_BLOCK || how == SIG_UNBLOCK || how == SIG_SETMASK, EINVAL);
    call.thread.mask = how == SIG_BLOCK     ? before | given
                       : how == SIG_UNBLOCK ? before & ~given
                                            : given;
  }
  return call.give(old, before);
}

int64_t sys_sigaltstack(const Call& call, Address stack, Address old) {
  stack_t& own = call.thread.signal_stack;
  const bool is_in_use = is_on_signal_stack(call.thread);
  const uint64_t before[] = {reinterpret_cast<uint64_t>(own.ss_sp),
                             static_cast<uint64_t>(is_in_use ? SS_ONSTACK : own.ss_flags),
                             own.ss_size};
  if (stack != 0) {
    require(!is_in_use, EPERM);
    const auto given = call.task.get<stack_t>(stack);
    const bool disables = (given.ss_flags & SS_DISABLE) != 0;
    require(disables || given.ss_size >= 2048, ENOMEM);
    own = disables ? stack_t{nullptr, SS_DISABLE, 0} : stack_t{given.ss_sp, 0, given.ss_size};
  }
  return call.give(old, before);
}

int64_t sys_sigtimedwait(const Call& call, Address set, Address out, Address timeout) {
  const auto attempt = [call, out, wanted = call.task.get<SignalSet>(set)]() -> int64_t {
    const std::optional<siginfo_t> info = take_signal(call.thread, wanted & ~signal_bit(SIGKILL));
    if (!info) return kWaits;
    call.give(out, *info);
    return info->si_signo;
  };
  return call.wait({attempt, call.deadline_ns(timeout), -EAGAIN});
}

int signal_processes(const Call& call, int pid, const siginfo_t& info) {
  // Docker's init passes signals on.
  if (pid == kInitPid && call.kernel.options.container && call.kernel.options.container->has_init) {
    if (info.si_signo == SIGKILL || info.si_signo == SIGSTOP) return 0;
    pid = call.kernel.program.first_pid;
  }
  const int group = pid == 0 ? call.process.group : pid < -1 && pid != INT32_MIN ? -pid : 0;
  int result = pid == kInitPid ? -EPERM : -ESRCH;
  for (const auto& [id, process] : call.kernel.processes()) {
    const bool is_among_all = pid == -1 && id != call.process.pid && id != kInitPid;
    if (id != pid && process->group != group && !is_among_all) continue;
    queue_signal(call.kernel, *process, nullptr, info);
    result = 0;
  }
  return result;
}

int signal_thread(const Call& call, int pid, int tid, const siginfo_t& info) {
  Thread* thread = call.kernel.find_thread(tid);
  require(thread != nullptr && (pid == 0 || thread->process->pid == pid), ESRCH);
  queue_signal(call.kernel, *thread->process, thread, info);
  return 0;
}

siginfo_t given_info(const Call& call, int signal, Address address) {
  auto info = call.task.get<siginfo_t>(address);
  info.si_signo = signal;
  return info;
}

}  // namespace

void add_signal_calls(CallTable& table) {
  table.add("rt_sigaction", sys_sigaction);
  table.add("rt_sigprocmask", sys_sigprocmask);
  table.add("sigaltstack", sys_sigaltstack);
  table.add("rt_sigtimedwait", sys_sigtimedwait);
  table.add("signalfd4", sys_signalfd4);
  table.add("rt_sigreturn", [](const Call& call) { return return_from_handler(call.thread); });
  table.add("rt_sigpending", [](const Call& call, Address out) {
    return call.give(out, pending_signals(call.thread) & call.thread.mask);
  });
  table.add("pause", [](const Call& call) { return call.wait({}); });
  table.add("rt_sigsuspend", [](const Call& call, Address mask) {
    call.use_mask(mask);
    return call.wait({});
  });
  table.add("kill", [](const Call& call, int pid, int signal) {
    return signal_processes(call, pid, signal_info(signal, SI_USER, call.process));
  });
  table.add("tkill", [](const Call& call, int tid, int signal) {
    return signal_thread(call, 0, tid, signal_info(signal, SI_TKILL, call.process));
  });
  table.add("tgkill", [](const Call& call, int pid, int tid, int signal) {
    return signal_thread(call, pid, tid, signal_info(signal, SI_TKILL, call.process));
  });
  table.add("rt_sigqueueinfo", [](const Call& call, int pid, int signal, Address info) {
    return signal_processes(call, pid, given_info(call, signal, info));
  });
  table.add("rt_tgsigqueueinfo", [](const Call& call, int pid, int tid, int signal, Address info) {
    return signal_thread(call, pid, tid, given_info(call, signal, info));
  });
}

}  // namespace tally::sim::os
