#include "sim/programs/process/tracer/tracee.h"

#include <asm/prctl.h>
#include <fcntl.h>
#include <fmt/format.h>
#include <sched.h>
#include <sys/mman.h>
#include <sys/prctl.h>
#include <sys/ptrace.h>
#include <sys/resource.h>
#include <sys/syscall.h>
#include <sys/time.h>
#include <sys/wait.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <cstring>
#include <utility>

#include "sim/programs/process/tracer/address_space.h"
#include "sim/programs/process/tracer/processor.h"
#include "sim/programs/process/tracer/runtime.h"
#include "sim/programs/process/tracer/tasks.h"

namespace tally::sim::os {
namespace {

constexpr int kTraceOptions = PTRACE_O_EXITKILL | PTRACE_O_TRACESECCOMP | PTRACE_O_TRACESYSGOOD;
constexpr int kCallSignal = SIGTRAP | 0x80;

// A new task exits with the position of what it could not do.
constexpr std::string_view kSetupFailures[] = {
    "ptrace is forbidden here. An older container needs --cap-add=SYS_PTRACE, "
    "kernel.yama.ptrace_scope must be 0 or 1, and no debugger or strace may follow the "
    "simulator's children",
    "this system has no ptrace. It is probably an emulator for x86-64 programs, such as Rosetta or "
    "QEMU in Docker on an ARM computer. Cluster files need a Linux kernel for x86-64, on a real or "
    "virtual machine",
    "the simulator's folder in /proc cannot be read", "this system forbids executable memory",
    "this kernel cannot filter system calls (seccomp) or trap RDTSC"};

bool map_runtime() {
  void* const pages = mmap(reinterpret_cast<void*>(kRuntimeAddress), kRuntimeEnd - kRuntimeAddress,
                           PROT_READ | PROT_WRITE, MAP_PRIVATE | MAP_ANONYMOUS | MAP_FIXED, -1, 0);
  if (pages == MAP_FAILED) return false;
  runtime_code().copy(static_cast<char*>(pages), kPageBytes);
  return mprotect(pages, kPageBytes, PROT_READ | PROT_EXEC) == 0;
}

[[noreturn]] void become_tracee(pid_t tracer, const char* tracer_descriptors) {
  prctl(PR_SET_PDEATHSIG, SIGKILL);
  // If it has died already, our new parent would trace us, and leave us stopped for ever.
  if (getppid() != tracer) _exit(0);
  setpgid(0, 0);  // away from the signals of the terminal
  sigset_t none;
  sigemptyset(&none);
  sigprocmask(SIG_SETMASK, &none, nullptr);
  if (ptrace(PTRACE_TRACEME, 0, 0, 0) != 0) _exit(errno == ENOSYS ? 1 : 0);
  if (access(tracer_descriptors, X_OK) != 0 || chdir("/proc/self") != 0) _exit(2);
  if (!map_runtime()) _exit(3);
  const rlimit core{0, 0};
  setrlimit(RLIMIT_CORE, &core);
  prctl(PR_SET_THP_DISABLE, 1, 0, 0, 0);  // huge pages would count against a machine's memory
  if (syscall(SYS_close_range, 0, ~0U, 0) != 0) {
    for (int number = getdtablesize(); number-- > 0;) close(number);
  }
  if (prctl(PR_SET_TSC, PR_TSC_SIGSEGV) != 0 || !install_filter()) _exit(4);
  for (;;) asm volatile("int3");
}

bool is_fault_signal(int signal) {
  return signal == SIGTRAP || signal == SIGSEGV || signal == SIGBUS || signal == SIGILL ||
         signal == SIGFPE;
}

}  // namespace

// ---- Life

Tracee::Tracee(pid_t pid) : pid_(pid) { add_task(pid); }

Tracee::~Tracee() {
  if (pid_ == 0) return;
  kill(pid_, SIGKILL);
  int status = 0;
  while (waitpid(pid_, &status, __WALL) < 0 ? errno == EINTR : WIFSTOPPED(status)) {
  }
  remove_task(pid_);
}

std::unique_ptr<Tracee> Tracee::create() {
  check_room_for_task();
  runtime_code();  // the child must not allocate
  const pid_t tracer = getpid();
  const std::string descriptors = fmt::format("/proc/{}/fd", tracer);
  const auto pid = static_cast<pid_t>(must(fork(), "start a process"));
  if (pid == 0) become_tracee(tracer, descriptors.c_str());
  auto made = std::make_unique<Tracee>(pid);
  while (WSTOPSIG(made->wait()) != SIGTRAP) ptrace(PTRACE_CONT, pid, 0, 0);
  must(ptrace(PTRACE_SETOPTIONS, pid, 0, kTraceOptions), "trace");
  must(ptrace(PTRACE_GETREGS, pid, 0, &made->registers), "read registers");
  made->space_ = std::make_shared<AddressSpace>();
  return made;
}

pid_t Tracee::clone_task(bool shares_memory) const {
  check_room_for_task();
  const uint64_t flags = CLONE_PARENT | CLONE_PTRACE | (shares_memory ? CLONE_VM : 0);
  return static_cast<pid_t>(must_succeed(inject(SYS_clone, {flags}), "start a thread"));
}

std::unique_ptr<Tracee> Tracee::clone(bool shares_memory) {
  auto made = std::make_unique<Tracee>(clone_task(shares_memory));
  made->wait();
  made->registers = registers;
  made->space_ = shares_memory ? space_ : std::make_shared<AddressSpace>(*space_);
  made->begin_life();
  return made;
}

pid_t Tracee::park_copy() {
  Tracee copy(clone_task(/*shares_memory=*/false));
  copy.wait();
  Registers& state = copy.registers = registers;
  must_succeed(copy.inject(SYS_prctl, {PR_SET_PDEATHSIG, SIGKILL}), "bind a copy to its own life");
  // Yama then lets our descendants attach. Without Yama, this fails and is not needed.
  copy.inject(SYS_prctl, {PR_SET_PTRACER, static_cast<uint64_t>(getpid())});
  state.rip = kGateAddress;
  state.rax = SYS_pause;
  state.orig_rax = ~uint64_t{0};
  must(ptrace(PTRACE_SETREGS, copy.pid_, 0, &state), "set a program's registers");
  must(ptrace(PTRACE_DETACH, copy.pid_, 0, 0), "let go of a copy");
  remove_task(copy.pid_);
  return std::exchange(copy.pid_, 0);
}

// exec() relies on a signal that PTRACE_SEIZE would switch off.
void Tracee::take_over(pid_t parked) {
  must(ptrace(PTRACE_ATTACH, parked, 0, 0), "attach to a copy of a program");
  add_task(pid_ = parked);
  while (WSTOPSIG(wait()) != SIGSTOP) ptrace(PTRACE_CONT, pid_, 0, 0);
  must(ptrace(PTRACE_SETOPTIONS, pid_, 0, kTraceOptions), "trace");
  begin_life();
}

void Tracee::take_over_beside(Tracee& first) {
  add_task(pid_ = first.clone_task(/*shares_memory=*/true));
  wait();
  begin_life();
}

void Tracee::exec(const RealFd& clock_page) {
  // The path is empty, the only argument too, and there is no environment.
  constexpr uint64_t kList = kRuntimeEnd - 16;
  put(kList, std::array<uint64_t, 2>{kList + 8, 0});
  // After a success, Linux sends the SIGTRAP that the gate would have raised.
  must_succeed(inject_all({call_to_open(runtime_program(), O_RDONLY),
                           {SYS_execveat, {0, kList + 8, kList, kList + 8, AT_EMPTY_PATH}}})
                   .first,
               "execute a file in memory");
  must(ptrace(PTRACE_GETREGS, pid_, 0, &registers), "read registers");
  space_ = std::make_shared<AddressSpace>();
  // Where the processor can, it also traps a CPUID that has escaped our patches.
  const auto [result, count] = inject_all({{SYS_munmap, {0, kRuntimeAddress}},
                                           {SYS_munmap, {kRuntimeEnd, kStackEnd - kRuntimeEnd}},
                                           {SYS_arch_prctl, {ARCH_SET_CPUID, 0}}});
  if (count < 2) must_succeed(result, "remove the stack and the vDSO of Linux");
  must_succeed(map(clock_page, true,
                   {kClockAddress, kPageBytes, PROT_READ | PROT_WRITE, MAP_SHARED | MAP_FIXED}),
               "share its clock");
  begin_life();
}

void Tracee::begin_life() {
  debug_registers_.clear();
  constexpr timeval kTick{0, kTickMs * 1000};
  put(kScratchAddress, itimerval{kTick, kTick});
  must_succeed(inject(SYS_setitimer, {ITIMER_PROF, kScratchAddress}), "set a timer");
}

void Tracee::set_debug_registers(const std::vector<DebugRegister>& all) {
  if (all == debug_registers_) return;
  const auto set = [&](size_t index, uint64_t value) {
    must(ptrace(PTRACE_POKEUSER, pid_, offsetof(user, u_debugreg) + 8 * index, value),
         "set a debug register, as for yields_at");
  };
  // Linux checks each address against the length that is enabled.
  if (!std::exchange(debug_registers_, all).empty()) set(7, 0);
  uint64_t control = 0;
  for (size_t i = 0; i < all.size(); ++i) {
    set(i, all[i].address);
    const uint64_t length = all[i].length == 8 ? 2 : all[i].length - 1U;
    control |= uint64_t{1} << 2 * i | (length << 2 | all[i].kind) << (16 + 4 * i);
  }
  if (control != 0) set(7, control);
}

bool Tracee::note_met_watches() {
  const size_t count = met_watches_.size();
  for (size_t i = 0; i < debug_registers_.size(); ++i) {
    if (debug_registers_[i].kind == DebugRegister::kExecute) continue;
    if ((ptrace(PTRACE_PEEKUSER, pid_, offsetof(user, u_debugreg[6]), 0) >> i & 1) != 0)
      met_watches_.push_back(debug_registers_[i]);
  }
  return met_watches_.size() > count;
}

// ---- Running

int Tracee::wait() const {
  int status = 0;
  while (waitpid(pid_, &status, __WALL) < 0) {
    if (errno != EINTR) must(-1, "wait for a program");
  }
  if (WIFSTOPPED(status)) return status;
  remove_task(std::exchange(pid_, 0));
  if (WIFEXITED(status) && WEXITSTATUS(status) < std::ssize(kSetupFailures)) {
    throw Breakdown{std::string(kSetupFailures[WEXITSTATUS(status)])};
  }
  throw Breakdown{WTERMSIG(status) == SIGSYS
                      ? "a sandbox forbids ptrace, or another call that the simulator needs"
                      : "a program was killed from outside, perhaps for lack of memory"};
}

Tracee::Stop Tracee::run(bool is_step) {
  for (;;) {
    const Stop stop = go_on(space_->generated.prepare_step(*this) || is_step);
    if (stop == Stop::kStepped && !is_step) continue;
    if (stop == Stop::kFault && space_->generated.resolve_fault(*this)) continue;
    const bool is_done = stop == Stop::kCall ? space_->answer_call(*this)
                                             : stop == Stop::kFault && emulate_xsavec(*this);
    if (!is_done) return stop;
    if (is_step) return Stop::kStepped;
  }
}

Tracee::Stop Tracee::go_on(bool is_step) {
  constexpr uint64_t kTrapFlag = 0x100;
  constexpr uint64_t kResumeFlag = 0x10000;
  Registers& state = registers;
  state.orig_rax = ~uint64_t{0};
  // Some versions of Linux count the end of a skipped call as a step.
  bool leaves_call = is_step && is_in_call_;
  if (state.rip == passed_rip_) state.eflags |= kResumeFlag;
  must(ptrace(PTRACE_SETREGS, pid_, 0, &state), "set a program's registers");
  for (;;) {
    // No real signal is ever delivered, and no call comes as far as a container's filter.
    must(ptrace(is_step ? PTRACE_SYSEMU_SINGLESTEP : PTRACE_SYSEMU, pid_, 0, 0), "run a program");
    const int status = wait();
    const int signal = WSTOPSIG(status);
    must(ptrace(PTRACE_GETREGS, pid_, 0, &state), "read a program's registers");
    // Steps and ticks come at real times, so they must leave no trace in the flags.
    passed_rip_ = (state.eflags & kResumeFlag) != 0 ? state.rip : 0;
    state.eflags &= ~(kTrapFlag | kResumeFlag);
    if (signal == kCallSignal) {
      // `syscall` leaves its end in rcx, and the flags in r11.
      if (state.rcx != state.rip) throw Breakdown{"a program has made a 32-bit system call"};
      state.r11 = state.eflags & ~kArithmeticFlags;
    }
    is_in_call_ = signal == kCallSignal || status >> 16 == PTRACE_EVENT_SECCOMP;  // or [vsyscall]
    if (is_in_call_) return Stop::kCall;
    if (signal == SIGPROF && !is_step) return Stop::kTick;
    if (!is_fault_signal(signal)) continue;
    ptrace(PTRACE_GETSIGINFO, pid_, 0, &fault_);
    if (fault_.si_code <= 0) continue;  // another process has sent it
    if (signal != SIGTRAP || fault_.si_code == SI_KERNEL) return Stop::kFault;
    if (std::exchange(leaves_call, false) && fault_.si_code == TRAP_BRKPT) continue;
    if (fault_.si_code != TRAP_BRKPT && note_met_watches()) return Stop::kWatch;
    if (fault_.si_code == TRAP_HWBKPT) return Stop::kBreakpoint;
    if (is_step) return Stop::kStepped;
  }
}

// ---- Calls that we make it execute

std::pair<int64_t, size_t> Tracee::inject_all(std::initializer_list<RealCall> calls) const {
  const auto& [number, arguments] = *calls.begin();
  Registers state = registers;
  state.rip = kGateAddress;
  state.orig_rax = ~uint64_t{0};
  state.rax = static_cast<uint64_t>(number);
  std::tie(state.rdi, state.rsi, state.rdx, state.r10, state.r8, state.r9) =
      std::tuple_cat(arguments);
  state.rbx = calls.size();
  state.rsp = kScratchAddress + kPageBytes / 2;
  write(state.rsp,
        {reinterpret_cast<const char*>(calls.begin() + 1), (calls.size() - 1) * sizeof(RealCall)});
  must(ptrace(PTRACE_SETREGS, pid_, 0, &state), "set a program's registers");
  is_in_call_ = false;
  int status = 0;
  do {
    ptrace(PTRACE_CONT, pid_, 0, 0);
    status = wait();
  } while (!is_fault_signal(WSTOPSIG(status)));
  if (status >> 8 != SIGTRAP) throw Breakdown{"a program has overwritten the simulator's pages"};
  must(ptrace(PTRACE_GETREGS, pid_, 0, &state), "read a program's registers");
  return {static_cast<int64_t>(state.rax), calls.size() - state.rbx};
}

int64_t Tracee::inject(long number, const Arguments& arguments) const {
  return inject_all({{number, arguments}}).first;
}

Tracee::RealCall Tracee::call_to_open(const RealFd& file, int flags) const {
  write(kScratchAddress, fmt::format("/proc/{}/fd/{}", getpid(), file.get()) + '\0');
  return {SYS_open, {kScratchAddress, static_cast<uint64_t>(flags | O_CLOEXEC)}};
}

int64_t Tracee::map(const RealFd& file, bool is_writable, Arguments arguments) const {
  arguments[4] = 0;
  const auto [result, count] = inject_all({call_to_open(file, is_writable ? O_RDWR : O_RDONLY),
                                           {SYS_mmap, arguments},
                                           {SYS_close, {0}}});
  if (count == 0) must_succeed(result, "pass a file to a program");
  if (count > 1) return static_cast<int64_t>(arguments[0]);
  inject(SYS_close, {0});
  return result;
}

}  // namespace tally::sim::os
