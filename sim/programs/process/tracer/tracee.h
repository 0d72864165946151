// Tracee is a real task of Linux that runs only when we say so. It has memory and registers, and
// nothing else: no descriptors, no signal handlers, no children. Each simulated thread is one.
// All are children of the simulator, or of the one that it is a copy of. Those of one process share
// their memory.
#pragma once

#include <signal.h>
#include <sys/types.h>
#include <sys/user.h>

#include <array>
#include <cerrno>
#include <cstdint>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "sim/programs/process/tracer/real_fd.h"

namespace tally::sim::os {

using Registers = user_regs_struct;
using Arguments = std::array<uint64_t, 6>;
inline constexpr uint64_t kPageBytes = 4096;
constexpr uint64_t page_down(uint64_t address) { return address & -kPageBytes; }
constexpr uint64_t page_up(uint64_t address) { return page_down(address + kPageBytes - 1); }

class AddressSpace;

struct Mapping {
  uint64_t begin, end, offset, inode;
  std::string permissions, name;
  std::string flags;  // VmFlags of proc(5), each between spaces; only if asked for

  bool is_shared() const { return permissions[3] == 's'; }
};

// What one of the processor's debug registers waits for.
struct DebugRegister {
  enum Kind : uint8_t { kExecute = 0, kWrite = 1, kAccess = 3 };
  uint64_t address = 0;
  Kind kind = kExecute;
  uint8_t length = 1;  // 1, 2, 4 or 8, and a divisor of the address

  bool operator==(const DebugRegister&) const = default;
};
inline constexpr size_t kDebugRegisterCount = 4;

class Tracee {
 public:
  enum class Stop : uint8_t {
    kCall,        // before a system call
    kFault,       // the processor has refused an instruction; see fault()
    kTick,        // the task has used another kTickMs of processor time
    kStepped,     // only after step()
    kBreakpoint,  // of a debug register
    kWatch,       // after the instruction that has met one
  };
  static constexpr int kTickMs = 10;

  // Makes a task that is good for nothing but exec().
  static std::unique_ptr<Tracee> create();
  explicit Tracee(pid_t pid);
  ~Tracee();
  Tracee(const Tracee&) = delete;

  // Makes a task with the same registers.
  std::unique_ptr<Tracee> clone(bool shares_memory);
  // Makes a copy of the memory in a process that sleeps, and that no one traces. Returns its id.
  pid_t park_copy();
  // In a fork of the simulator, these make this object stand for a copy of its task: for the parked
  // one, or for a new one that shares the memory of `first`.
  void take_over(pid_t parked);
  void take_over_beside(Tracee& first);
  // Gives it new registers, and a new memory that has nothing but our runtime (runtime.h).
  void exec(const RealFd& clock_page);
  // All changes of the program's mappings go through this.
  AddressSpace& space() const { return *space_; }
  // Executes mmap() at a fixed address, with a file of the simulator as the fifth argument.
  int64_t map(const RealFd& file, bool is_writable, Arguments arguments) const;
  // Makes the task execute a call that filter.cpp allows. Leaves `registers` alone.
  int64_t inject(long number, const Arguments& arguments) const;

  // exec() clears them, and no copy has them. This is quick if nothing changes.
  void set_debug_registers(const std::vector<DebugRegister>& all);
  // Lets none of them stop the task before its next instruction.
  void pass_breakpoint() { passed_rip_ = registers.rip; }
  std::vector<DebugRegister> take_met_watches() { return std::exchange(met_watches_, {}); }

  // Continues with `registers`, and updates them. A call at which the task has stopped is skipped.
  // It stops neither for private memory, nor where only some processors would.
  Stop resume() { return run(false); }
  Stop step() { return run(true); }
  const siginfo_t& fault() const { return fault_; }

  // These throw Errno{EFAULT} for memory that the program cannot use in this way.
  void read(uint64_t address, void* out, size_t count) const;
  std::string read(uint64_t address, size_t count) const;
  std::string read_text(uint64_t address, size_t count_max = 4096,
                        int if_longer = ENAMETOOLONG) const;
  void write(uint64_t address, std::string_view bytes) const;
  template <class T>
  T get(uint64_t address) const {
    T value;
    read(address, &value, sizeof value);
    return value;
  }
  template <class T>
  void put(uint64_t address, const T& value) const {
    write(address, {reinterpret_cast<const char*>(&value), sizeof value});
  }

  // These also reach code.
  std::optional<uint64_t> peek(uint64_t address) const;
  bool poke(uint64_t address, uint64_t word) const;
  // For pwrite() into code, which not every Linux allows.
  RealFd open_memory() const;

  // The floating-point and vector registers, in the format of XSAVE.
  std::string vector_state() const;
  void set_vector_state(std::string state) const;
  // As the program knows them, and as Linux does.
  std::vector<Mapping> mappings() const;
  std::vector<Mapping> real_mappings(bool with_flags) const;
  // The addresses of the pages that the program has changed in a private mapping of a file.
  std::vector<uint64_t> changed_pages(const Mapping& mapping) const;
  // The first is quick. The second leaves out files, and divides what several processes share.
  uint64_t resident_bytes() const;
  uint64_t own_bytes() const;

  Registers registers{};

 private:
  // As the gate reads it.
  struct RealCall {
    long number;
    Arguments arguments;
  };

  int wait() const;
  pid_t clone_task(bool shares_memory) const;
  Stop run(bool is_step);
  Stop go_on(bool is_step);
  // Returns the result of the first that fails, or of the last, and how many have succeeded.
  std::pair<int64_t, size_t> inject_all(std::initializer_list<RealCall> calls) const;
  // Its descriptor will be 0.
  RealCall call_to_open(const RealFd& file, int flags) const;
  void begin_life();
  bool note_met_watches();

  mutable pid_t pid_;  // 0 once the task has been reaped
  std::shared_ptr<AddressSpace> space_;
  siginfo_t fault_{};
  uint64_t passed_rip_ = 0;  // a breakpoint here has already stopped the task
  mutable bool is_in_call_ = false;
  std::vector<DebugRegister> debug_registers_;
  std::vector<DebugRegister> met_watches_;
};

template <class T>
std::string_view bytes_of(const T& value) {
  return {reinterpret_cast<const char*>(&value), sizeof value};
}

}  // namespace tally::sim::os
