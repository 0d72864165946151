#include "sim/process/tracee.h"

#include <asm/prctl.h>
#include <elf.h>
#include <fcntl.h>
#include <fmt/format.h>
#include <sched.h>
#include <sys/mman.h>
#include <sys/personality.h>
#include <sys/prctl.h>
#include <sys/ptrace.h>
#include <sys/resource.h>
#include <sys/syscall.h>
#include <sys/time.h>
#include <sys/uio.h>
#include <sys/wait.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <cstring>
#include <fstream>
#include <sstream>
#include <utility>

#include "sim/process/runtime.h"
#include "sim/process/tasks.h"

namespace tally::sim::os {
namespace {

constexpr int kTraceOptions = PTRACE_O_EXITKILL | PTRACE_O_TRACESECCOMP;

// A new task exits with the position of what it could not do.
constexpr std::string_view kSetupFailures[] = {
    "ptrace is forbidden here. A container needs --cap-add=SYS_PTRACE, kernel.yama.ptrace_scope "
    "must be 0 or 1, and no debugger or strace may follow the simulator's children",
    "address randomisation cannot be switched off. A container needs --security-opt "
    "seccomp=unconfined",
    "the simulator's folder in /proc cannot be read",
    "the hard limit for stacks (ulimit -Hs) is below 8 MiB",
    "this kernel cannot filter system calls (seccomp) or trap RDTSC"};

[[noreturn]] void become_tracee(const char* tracer_descriptors) {
  prctl(PR_SET_PDEATHSIG, SIGKILL);
  setpgid(0, 0);  // away from the signals of the terminal
  sigset_t none;
  sigemptyset(&none);
  sigprocmask(SIG_SETMASK, &none, nullptr);
  if (ptrace(PTRACE_TRACEME, 0, 0, 0) != 0) _exit(0);
  if (personality(ADDR_NO_RANDOMIZE) < 0) _exit(1);
  if (access(tracer_descriptors, X_OK) != 0 || chdir("/proc/self") != 0) _exit(2);
  // The limit of the stack decides where Linux puts mappings.
  const rlimit stack{8 << 20, 8 << 20};
  const rlimit core{0, 0};
  if (setrlimit(RLIMIT_STACK, &stack) != 0 || setrlimit(RLIMIT_CORE, &core) != 0) _exit(3);
  if (syscall(SYS_close_range, 0, ~0U, 0) != 0) {
    for (int number = getdtablesize(); number-- > 0;) close(number);
  }
  if (prctl(PR_SET_TSC, PR_TSC_SIGSEGV) != 0 || !install_filter()) _exit(4);
  for (;;) asm volatile("int3; nop; nop; nop");
}

// For the injected calls that only a lack of resources can fail.
uint64_t must_succeed(int64_t result, std::string_view what) {
  if (result < 0) errno = static_cast<int>(-result);
  return static_cast<uint64_t>(must(result, what));
}

}  // namespace

std::map<uint64_t, std::string>& copied_programs() {
  static std::map<uint64_t, std::string> all;
  return all;
}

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
  const std::string descriptors = fmt::format("/proc/{}/fd", getpid());
  const auto pid = static_cast<pid_t>(must(fork(), "start a process"));
  if (pid == 0) become_tracee(descriptors.c_str());
  auto made = std::make_unique<Tracee>(pid);
  while (WSTOPSIG(made->wait()) != SIGTRAP) ptrace(PTRACE_CONT, pid, 0, 0);
  must(ptrace(PTRACE_SETOPTIONS, pid, 0, kTraceOptions), "trace");
  made->install_runtime();
  return made;
}

pid_t Tracee::clone_task(bool shares_memory) {
  check_room_for_task();
  const uint64_t flags = CLONE_PARENT | CLONE_PTRACE | (shares_memory ? CLONE_VM : 0);
  return static_cast<pid_t>(must_succeed(inject(SYS_clone, {flags}), "start a thread"));
}

std::unique_ptr<Tracee> Tracee::clone(bool shares_memory) {
  auto made = std::make_unique<Tracee>(clone_task(shares_memory));
  made->wait();
  made->registers = registers;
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

void Tracee::exec(const RealFd& program, const RealFd* loader,
                  const std::vector<std::string>& arguments,
                  const std::vector<std::string>& environment, const RealFd& clock_page) {
  const uint64_t texts_address = kScratchAddress + 8 * (arguments.size() + environment.size() + 2);
  std::string pointers;
  std::string texts(1, '\0');
  for (const auto* list : {&arguments, &environment}) {
    for (const std::string& text : *list) {
      pointers += bytes_of(texts_address + texts.size());
      texts.append(text).push_back('\0');
    }
    pointers.append(8, '\0');
  }
  require(texts_address + texts.size() <= kRuntimeEnd, E2BIG);
  // With a descriptor, the real path does not reach the new stack, where it would shift addresses.
  const uint64_t file = open(program, O_RDONLY);
  if (loader != nullptr) open(*loader, O_RDONLY);
  write(kScratchAddress, pointers + texts);
  // After a success, Linux sends the SIGTRAP that the gate would have raised.
  const int64_t result =
      inject(SYS_execveat, {file, texts_address, kScratchAddress,
                            kScratchAddress + 8 * (arguments.size() + 1), AT_EMPTY_PATH});
  if (result < 0) {
    inject(SYS_close, {file});
    if (loader != nullptr) inject(SYS_close, {file + 1});
    throw Errno{static_cast<int>(-result)};
  }
  install_runtime();
  must_succeed(map(clock_page, true,
                   {kClockAddress, kPageBytes, PROT_READ | PROT_WRITE, MAP_SHARED | MAP_FIXED}),
               "share its clock");
  inject(SYS_arch_prctl, {ARCH_SET_CPUID, 0});  // not all processors can
  begin_life();
}

// There is no gate yet, so the next instructions are replaced by one for a moment.
void Tracee::install_runtime() {
  must(ptrace(PTRACE_GETREGS, pid_, 0, &registers), "read registers");
  const uint64_t address = registers.rip & ~uint64_t{7};
  const auto original = get<uint64_t>(address);
  must(ptrace(PTRACE_POKETEXT, pid_, address, uint64_t{0xcc050f}), "change a program's memory");
  must_succeed(call_at(address, SYS_mmap,
                       {kRuntimeAddress, kRuntimeEnd - kRuntimeAddress, PROT_READ | PROT_WRITE,
                        MAP_PRIVATE | MAP_ANONYMOUS | MAP_FIXED}),
               "map memory");
  write(kRuntimeAddress, runtime_code());
  must_succeed(call_at(address, SYS_mprotect, {kRuntimeAddress, kPageBytes, PROT_READ | PROT_EXEC}),
               "make memory executable");
  ptrace(PTRACE_POKETEXT, pid_, address, original);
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

int Tracee::wait() {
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
                      ? "a program has made a 32-bit system call, or a sandbox forbids ptrace"
                      : "a program was killed from outside, perhaps for lack of memory"};
}

Tracee::Stop Tracee::go_on(Registers& state, bool is_step) {
  constexpr uint64_t kTrapFlag = 0x100;
  constexpr uint64_t kResumeFlag = 0x10000;
  const bool is_injected = &state != &registers;
  state.orig_rax = ~uint64_t{0};
  // Linux counts the end of a skipped call as a step.
  bool leaves_call = is_step && is_in_call_;
  if (state.rip == passed_rip_) state.eflags |= kResumeFlag;
  // If this failed and we went on, Linux would execute the program's call.
  must(ptrace(PTRACE_SETREGS, pid_, 0, &state), "set a program's registers");
  for (;;) {
    // No real signal is ever delivered.
    ptrace(is_step ? PTRACE_SINGLESTEP : PTRACE_CONT, pid_, 0, 0);
    const int status = wait();
    must(ptrace(PTRACE_GETREGS, pid_, 0, &state), "read a program's registers");
    // Steps and ticks come at real times, so they must leave no trace in the flags.
    if (!is_injected) passed_rip_ = (state.eflags & kResumeFlag) != 0 ? state.rip : 0;
    state.eflags &= ~(kTrapFlag | kResumeFlag);
    if (is_step && static_cast<int64_t>(state.orig_rax) >= 0) state.r11 &= ~kTrapFlag;
    is_in_call_ = status >> 16 == PTRACE_EVENT_SECCOMP;
    if (is_in_call_) return Stop::kCall;
    const int signal = WSTOPSIG(status);
    if (signal == SIGPROF && !is_step && !is_injected) return Stop::kTick;
    if (signal == SIGTRAP && is_injected) return Stop::kStepped;
    if (signal != SIGTRAP && signal != SIGSEGV && signal != SIGBUS && signal != SIGILL &&
        signal != SIGFPE) {
      continue;
    }
    ptrace(PTRACE_GETSIGINFO, pid_, 0, &fault_);
    if (fault_.si_code <= 0) continue;  // another process has sent it
    if (signal != SIGTRAP || fault_.si_code == SI_KERNEL) return Stop::kFault;
    if (std::exchange(leaves_call, false) && fault_.si_code == TRAP_BRKPT) continue;
    if (fault_.si_code != TRAP_BRKPT && note_met_watches()) return Stop::kWatch;
    if (fault_.si_code == TRAP_HWBKPT) return Stop::kBreakpoint;
    if (is_step) return Stop::kStepped;
  }
}

int64_t Tracee::call_at(uint64_t address, long number, const Arguments& arguments) {
  Registers state = registers;
  state.rip = address;
  state.rax = static_cast<uint64_t>(number);
  state.rdi = arguments[0];
  state.rsi = arguments[1];
  state.rdx = arguments[2];
  state.r10 = arguments[3];
  state.r8 = arguments[4];
  state.r9 = arguments[5];
  if (go_on(state, false) != Stop::kStepped) {
    throw Breakdown{"a program has overwritten the simulator's pages, or could not be loaded"};
  }
  return static_cast<int64_t>(state.rax);
}

int64_t Tracee::inject(long number, const Arguments& arguments) {
  return call_at(kGateAddress, number, arguments);
}

uint64_t Tracee::open(const RealFd& file, int flags) {
  write(kScratchAddress, fmt::format("/proc/{}/fd/{}", getpid(), file.get()) + '\0');
  return must_succeed(inject(SYS_open, {kScratchAddress, static_cast<uint64_t>(flags | O_CLOEXEC)}),
                      "pass a file to a program");
}

int64_t Tracee::map(const RealFd& file, bool is_writable, Arguments arguments) {
  arguments[4] = open(file, is_writable ? O_RDWR : O_RDONLY);
  const int64_t result = inject(SYS_mmap, arguments);
  inject(SYS_close, {arguments[4]});
  return result;
}

// ---- Memory and registers

void Tracee::read(uint64_t address, void* out, size_t count) const {
  if (count == 0) return;
  const iovec here{out, count};
  const iovec there{reinterpret_cast<void*>(address), count};
  const ssize_t got = process_vm_readv(pid_, &here, 1, &there, 1, 0);
  if (got < 0 && errno != EFAULT) must(got, "read a program's memory");
  require(got == static_cast<ssize_t>(count), EFAULT);
}

std::string Tracee::read(uint64_t address, size_t count) const {
  require(count <= INT32_MAX, EFAULT);
  std::string bytes(count, '\0');
  read(address, bytes.data(), count);
  return bytes;
}

std::string Tracee::read_text(uint64_t address, size_t count_max) const {
  std::string text;
  for (;;) {
    const uint64_t at = address + text.size();
    const std::string piece = read(at, 512 - at % 512);
    const size_t end = piece.find('\0');
    text.append(piece, 0, end);
    require(text.size() < count_max, ENAMETOOLONG);
    if (end != std::string::npos) return text;
  }
}

void Tracee::write(uint64_t address, std::string_view bytes) const {
  if (bytes.empty()) return;
  const iovec here{const_cast<char*>(bytes.data()), bytes.size()};
  const iovec there{reinterpret_cast<void*>(address), bytes.size()};
  require(process_vm_writev(pid_, &here, 1, &there, 1, 0) == std::ssize(bytes), EFAULT);
}

std::optional<uint64_t> Tracee::peek(uint64_t address) const {
  errno = 0;
  const long word = ptrace(PTRACE_PEEKTEXT, pid_, address, 0);
  return errno == 0 ? std::optional(static_cast<uint64_t>(word)) : std::nullopt;
}

bool Tracee::poke(uint64_t address, uint64_t word) const {
  return ptrace(PTRACE_POKETEXT, pid_, address, word) == 0;
}

RealFd Tracee::open_memory() const {
  return RealFd(::open(fmt::format("/proc/{}/mem", pid_).c_str(), O_RDWR | O_CLOEXEC));
}

std::string Tracee::vector_state() const {
  std::string state(16384, '\0');
  iovec buffer{state.data(), state.size()};
  must(ptrace(PTRACE_GETREGSET, pid_, NT_X86_XSTATE, &buffer), "read vector registers");
  return state.substr(0, buffer.iov_len);
}

void Tracee::set_vector_state(std::string state) const {
  iovec buffer{state.data(), state.size()};
  require(ptrace(PTRACE_SETREGSET, pid_, NT_X86_XSTATE, &buffer) == 0, EFAULT);
}

uint64_t Tracee::resident_bytes() const {
  uint64_t pages = 0;
  std::ifstream(fmt::format("/proc/{}/statm", pid_)) >> pages >> pages;
  return pages * kPageBytes;
}

uint64_t Tracee::own_bytes() const {
  uint64_t kib = 0;
  std::ifstream file(fmt::format("/proc/{}/smaps_rollup", pid_));
  for (std::string name; file >> name;) {
    uint64_t value = 0;
    if ((name == "Pss_Anon:" || name == "Pss_Shmem:") && file >> value) kib += value;
  }
  // Linux has these lines since 5.3.
  return kib > 0 ? kib << 10 : resident_bytes();
}

std::vector<Mapping> Tracee::mappings(bool with_flags) const {
  std::vector<Mapping> all;
  std::ifstream file(fmt::format("/proc/{}/{}", pid_, with_flags ? "smaps" : "maps"));
  for (std::string line; std::getline(file, line);) {
    if (line.starts_with("VmFlags:")) all.back().flags = line.substr(line.find(' ')) + " ";
    if (line[0] >= 'A' && line[0] <= 'Z') continue;
    std::istringstream fields(line);
    Mapping& one = all.emplace_back();
    char dash = 0;
    std::string device;
    fields >> std::hex >> one.begin >> dash >> one.end >> one.permissions >> one.offset >> device >>
        std::dec >> one.inode >> std::ws;
    std::getline(fields, one.name);
    const auto original = copied_programs().find(one.inode);
    if (original != copied_programs().end() && one.name.starts_with("/memfd:"))
      one.name = original->second;
  }
  return all;
}

std::vector<uint64_t> Tracee::changed_pages(const Mapping& mapping) const {
  // The bits of pagemap in proc(5).
  constexpr uint64_t kPresentOrSwapped = uint64_t{3} << 62;
  constexpr uint64_t kOfFile = uint64_t{1} << 61;
  constexpr uint64_t kPieceBytes = 1 << 30;
  const RealFd file(must(::open(fmt::format("/proc/{}/pagemap", pid_).c_str(), O_RDONLY),
                         "list the pages of a program"));
  std::vector<uint64_t> pages;
  for (uint64_t begin = mapping.begin; begin < mapping.end; begin += kPieceBytes) {
    const uint64_t count = std::min(kPieceBytes, mapping.end - begin) / kPageBytes;
    const std::string entries = file.read(begin / kPageBytes * 8, count * 8);
    for (size_t i = 0; i < entries.size() / 8; ++i) {
      uint64_t entry = 0;
      std::memcpy(&entry, &entries[8 * i], 8);
      if ((entry & kPresentOrSwapped) == 0 || (entry & kOfFile) != 0) continue;
      pages.push_back(begin + i * kPageBytes);
    }
  }
  return pages;
}

}  // namespace tally::sim::os
