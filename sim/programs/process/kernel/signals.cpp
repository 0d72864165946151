// Signals exist only here: we keep masks and handlers, and build the frames. Linux could not do it
// for us, since it resets the handler of a blocked SIGSEGV, which every trapped RDTSC raises.
#include <sys/wait.h>
#include <ucontext.h>

#include <array>
#include <cstring>

#include "sim/programs/process/kernel/kernel.h"

namespace tally::sim::os {
namespace {

constexpr SignalSet kUnblockable = signal_bit(SIGKILL) | signal_bit(SIGSTOP);
constexpr SignalSet kHarmless =
    signal_bit(SIGCHLD) | signal_bit(SIGCONT) | signal_bit(SIGURG) | signal_bit(SIGWINCH);
constexpr SignalSet kStopping =
    signal_bit(SIGSTOP) | signal_bit(SIGTSTP) | signal_bit(SIGTTIN) | signal_bit(SIGTTOU);

// What a handler finds above its return address.
struct alignas(16) SignalFrame {
  uint64_t flags;
  uint64_t link;
  stack_t stack;
  mcontext_t context;
  SignalSet mask;
  siginfo_t info;
  // The registers of x87 and SSE. The wider ones stay in Thread::interrupted_vectors.
  alignas(16) char vectors[512];
};
constexpr size_t kSseStateBytes = 416;

// In the order of mcontext_t::gregs.
constexpr unsigned long long Registers::*kFrameRegisters[] = {
    &Registers::r8,  &Registers::r9,  &Registers::r10,   &Registers::r11, &Registers::r12,
    &Registers::r13, &Registers::r14, &Registers::r15,   &Registers::rdi, &Registers::rsi,
    &Registers::rbp, &Registers::rbx, &Registers::rdx,   &Registers::rax, &Registers::rcx,
    &Registers::rsp, &Registers::rip, &Registers::eflags};

void enter_handler(Thread& thread, const siginfo_t& info, SignalSet mask_before) {
  SignalAction& action = thread.process->actions[static_cast<size_t>(info.si_signo)];
  Registers& state = thread.task->registers;
  const stack_t& stack = thread.signal_stack;
  constexpr uint64_t kRedZoneBytes = 128;
  uint64_t top = state.rsp - kRedZoneBytes;
  if ((action.flags & SA_ONSTACK) != 0 && stack.ss_size > 0 && !is_on_signal_stack(thread)) {
    top = reinterpret_cast<uint64_t>(stack.ss_sp) + stack.ss_size;
  }
  const uint64_t address = (top - sizeof(SignalFrame)) & ~uint64_t{63};

  SignalFrame frame;
  std::memset(&frame, 0, sizeof frame);
  frame.stack.ss_sp = stack.ss_sp;
  frame.stack.ss_flags = stack.ss_flags;
  frame.stack.ss_size = stack.ss_size;
  for (size_t i = 0; i < std::size(kFrameRegisters); ++i) {
    frame.context.gregs[i] = static_cast<greg_t>(state.*kFrameRegisters[i]);
  }
  frame.context.gregs[REG_CSGSFS] = static_cast<greg_t>(state.cs | state.ss << 48);
  frame.context.fpregs = reinterpret_cast<fpregset_t>(address + offsetof(SignalFrame, vectors));
  frame.mask = thread.mask;
  frame.info = info;
  const std::string& vectors = thread.interrupted_vectors[address] = thread.task->vector_state();
  vectors.copy(frame.vectors, kSseStateBytes);
  thread.task->put(address, frame);
  thread.task->put(address - 8, action.restorer);

  state.rsp = address - 8;
  state.rip = action.handler;
  state.rdi = static_cast<uint64_t>(info.si_signo);
  state.rsi = address + offsetof(SignalFrame, info);
  state.rdx = address;
  state.rax = 0;
  state.eflags &= ~uint64_t{0x400};  // the direction flag
  thread.mask = mask_before | action.mask;
  if ((action.flags & SA_NODEFER) == 0) thread.mask |= signal_bit(info.si_signo);
  if ((action.flags & SA_RESETHAND) != 0) action.handler = 0;
  thread.parked_until_ns = 0;
}

void interrupt_wait(Kernel& kernel, Thread& thread, const SignalAction& action) {
  const Wait& wait = *thread.wait;
  const int64_t result = wait.on_give_up ? wait.on_give_up(wait.signal_result) : wait.signal_result;
  kernel.scheduler.finish_call(thread, result == kRestarts ? -EINTR : result);
  if (result != kRestarts || (action.flags & SA_RESTART) == 0) return;
  thread.task->registers.rax = thread.call_number;
  thread.task->registers.rip -= 2;
}

void end_by_signal(Kernel& kernel, Process& process, int signal, bool is_own) {
  constexpr std::array kFaults = {SIGSEGV, SIGBUS, SIGILL, SIGFPE, SIGABRT, SIGTRAP};
  const bool is_crash = is_own && std::ranges::count(kFaults, signal) > 0;
  if (is_crash) note_crash(kernel, process);
  // SIGPIPE is how most pipelines end, but no server should.
  const bool ends_server = process.parent == kNoParent && (signal == SIGPIPE || signal == SIGXFSZ);
  kernel.end_process(process, signal, is_crash || ends_server ? signal : 0);
}

// `signal` has stopped the process, or is SIGCONT.
void set_stopped(Kernel& kernel, Process& process, int signal) {
  const bool stops = signal != SIGCONT;
  if (std::exchange(process.is_stopped, stops) == stops) return;
  kernel.queues.note_change(process);
  process.stop_status = stops ? W_STOPCODE(signal) : __W_CONTINUED;
  Process* parent = kernel.find_process(process.parent);
  if (parent == nullptr || (parent->actions[SIGCHLD].flags & SA_NOCLDSTOP) != 0) return;
  siginfo_t info = signal_info(SIGCHLD, stops ? CLD_STOPPED : CLD_CONTINUED, process);
  info.si_status = signal;
  queue_signal(kernel, *parent, nullptr, info);
}

// Process 1 takes no default action, except for the signals that nobody can block (see
// pid_namespaces(7)). abort() would then end it by a fault, and hide why.
bool spares_init(const siginfo_t& info) {
  const bool aborts = info.si_signo == SIGABRT && info.si_code == SI_TKILL;
  return (signal_bit(info.si_signo) & kUnblockable) == 0 && !aborts;
}

void act_on_signal(Kernel& kernel, Thread& thread, const siginfo_t& info, bool is_fault = false) {
  Process& process = *thread.process;
  const SignalAction& action = process.actions[static_cast<size_t>(info.si_signo)];
  const SignalSet bit = signal_bit(info.si_signo);
  if (action.is_ignored() || (action.is_default() && (bit & kHarmless) != 0)) return;
  if (action.is_default() && process.pid == kInitPid && !is_fault && spares_init(info)) return;
  if (kernel.options.on_call) {
    kernel.options.on_call(fmt::format("[{}] gets signal {}", thread.tid, info.si_signo));
  }
  if (action.is_default()) {
    // The kernel's own signals have positive codes.
    const bool is_own = info.si_code > 0 || info.si_pid == process.pid;
    if ((bit & kStopping) == 0) return end_by_signal(kernel, process, info.si_signo, is_own);
    if (info.si_signo == SIGSTOP || !is_in_orphaned_group(kernel, process))
      set_stopped(kernel, process, info.si_signo);
    return;
  }
  try {
    const SignalSet mask = thread.mask;
    if (thread.wait) interrupt_wait(kernel, thread, action);
    enter_handler(thread, info, mask);
  } catch (const Errno&) {
    end_by_signal(kernel, process, SIGSEGV, /*is_own=*/true);  // the stack is full
  }
}

}  // namespace

void note_crash(Kernel& kernel, const Process& process) {
  if (process.command == 0 && process.pid != kernel.program.first_pid)
    kernel.refusals.blame_recent();
}

siginfo_t signal_info(int signal, int code, const Process& sender) {
  siginfo_t info = signal_info(signal, code, sender.pid);
  info.si_uid = sender.user.uid.real;
  return info;
}

siginfo_t signal_info(int signal, int code, int sender) {
  siginfo_t info;
  std::memset(&info, 0, sizeof info);
  info.si_signo = signal;
  info.si_code = code;
  info.si_pid = sender;
  return info;
}

void queue_signal(Kernel& kernel, Process& process, Thread* thread, const siginfo_t& info) {
  constexpr int kFirstRealTime = 32;
  require(info.si_signo >= 0 && info.si_signo <= 64, EINVAL);
  if (info.si_signo == 0 || process.exit_status) return;
  // Only the world outside its container can kill or stop process 1.
  const bool is_from_process = info.si_code <= 0 && info.si_pid != 0;
  if (process.pid == kInitPid && is_from_process && (signal_bit(info.si_signo) & kUnblockable) != 0)
    return;
  if (info.si_signo == SIGCONT) {
    // It also undoes a stop that has not begun yet.
    std::erase_if(process.signals, [](const siginfo_t& other) {
      return (signal_bit(other.si_signo) & kStopping) != 0;
    });
    set_stopped(kernel, process, SIGCONT);
  }
  auto& queue = thread != nullptr ? thread->signals : process.signals;
  const bool is_queued = std::ranges::any_of(queue, [&](const siginfo_t& other) {
    if (other.si_signo != info.si_signo) return false;
    return info.si_signo < kFirstRealTime ||
           (info.si_code == SI_TIMER && other.si_timerid == info.si_timerid);
  });
  if (is_queued) return;
  queue.push_back(info);
  ++kernel.signal_count;
  thread != nullptr ? kernel.queues.note_change(*thread) : kernel.queues.note_change(process);
}

void signal_group(Kernel& kernel, int group, int signal) {
  for (const auto& [pid, process] : kernel.processes()) {
    if (process->group == group)
      queue_signal(kernel, *process, nullptr, signal_info(signal, SI_KERNEL, 0));
  }
}

bool is_in_orphaned_group(const Kernel& kernel, const Process& process) {
  // Programs begin in a session whose leader is only a number, and stands for the user's shell.
  if (process.session < kFirstPid && process.session != kInitPid) return false;
  return std::ranges::none_of(kernel.processes(), [&](const auto& entry) {
    const Process* parent = kernel.find_process(entry.second->parent);
    return entry.second->group == process.group && !entry.second->exit_status &&
           parent != nullptr && parent->group != process.group &&
           parent->session == process.session;
  });
}

SignalSet pending_signals(const Thread& thread) {
  SignalSet set = 0;
  for (const siginfo_t& info : thread.signals) set |= signal_bit(info.si_signo);
  for (const siginfo_t& info : thread.process->signals) set |= signal_bit(info.si_signo);
  return set;
}

std::optional<siginfo_t> take_signal(Thread& thread, SignalSet among) {
  for (auto* queue : {&thread.signals, &thread.process->signals}) {
    auto first = queue->end();
    for (auto one = queue->begin(); one != queue->end(); ++one) {
      if ((signal_bit(one->si_signo) & among) == 0) continue;
      if (first == queue->end() || one->si_signo < first->si_signo) first = one;
    }
    if (first == queue->end()) continue;
    const siginfo_t info = *first;
    queue->erase(first);
    return info;
  }
  return std::nullopt;
}

SignalSet deliverable_signals(const Thread& thread) {
  const bool is_deaf = thread.is_held() || (thread.wait && thread.wait->signal_result == kWaits);
  return is_deaf ? kUnblockable : ~thread.mask | kUnblockable;
}

bool deliver_signal(Kernel& kernel, Thread& thread) {
  const auto info = take_signal(thread, deliverable_signals(thread));
  if (!info) return false;
  kernel.queues.note_change(thread);
  act_on_signal(kernel, thread, *info);
  return true;
}

void deliver_fault(Kernel& kernel, Thread& thread) {
  const siginfo_t info = thread.task->fault();
  thread.last_fault = info.si_signo;
  SignalAction& action = thread.process->actions[static_cast<size_t>(info.si_signo)];
  if (action.is_ignored() || (thread.mask & signal_bit(info.si_signo)) != 0) action.handler = 0;
  act_on_signal(kernel, thread, info, /*is_fault=*/true);
}

int64_t return_from_handler(Thread& thread) {
  Registers& state = thread.task->registers;
  const auto frame = thread.task->get<SignalFrame>(state.rsp);
  auto saved = thread.interrupted_vectors.extract(state.rsp);
  std::string vectors = saved ? std::move(saved.mapped()) : thread.task->vector_state();
  vectors.replace(0, kSseStateBytes, frame.vectors, kSseStateBytes);
  vectors[512] |= 3;  // these two parts are present
  thread.task->set_vector_state(std::move(vectors));
  for (size_t i = 0; i < std::size(kFrameRegisters); ++i) {
    state.*kFrameRegisters[i] = static_cast<uint64_t>(frame.context.gregs[i]);
  }
  thread.mask = frame.mask;
  thread.last_fault = 0;
  return static_cast<int64_t>(state.rax);
}

bool is_on_signal_stack(const Thread& thread) {
  const stack_t& stack = thread.signal_stack;
  return thread.task->registers.rsp - reinterpret_cast<uint64_t>(stack.ss_sp) < stack.ss_size;
}

}  // namespace tally::sim::os
