// The state of a simulated machine: its threads, processes, timers and files.
#pragma once

#include <fmt/format.h>
#include <sys/resource.h>

#include <algorithm>
#include <unordered_set>

#include "core/draw.h"
#include "sim/plan/streams.h"
#include "sim/process/kernel/busy_computer.h"
#include "sim/process/kernel/thread_delays.h"
#include "sim/process/sockets/socket_layer.h"
#include "sim/process/tracer/processor.h"
#include "sim/process/tracer/runtime.h"
#include "sim/world/scene.h"

namespace tally::sim::os {

struct AioContext;

// What programs are told.
inline constexpr std::string_view kKernelRelease = "5.15.0";

// Besides values and negative errnos, calls have these results.
inline constexpr int64_t kWaits = INT64_MIN;
inline constexpr int64_t kRestarts = INT64_MIN + 1;  // EINTR, unless the handler has SA_RESTART

// A call that could not finish at once.
struct Wait {
  // Is repeated until its result is not kWaits. May be empty.
  std::function<int64_t()> attempt{};
  int64_t deadline_ns = kForeverNs;
  int64_t timeout_result = 0;
  // The result if a signal handler must run. With kWaits, the handler waits instead.
  int64_t signal_result = -EINTR;
  // If set, gets either of these two results, and returns the final one.
  std::function<int64_t(int64_t)> on_give_up{};
};

struct Timer {
  int64_t next_ns = kForeverNs;
  int64_t interval_ns = 0;
  bool is_wall = false;
  const int64_t* cpu_ns = nullptr;  // if set, the timer follows this clock of its process
  uint64_t expired_count = 0;
  std::function<void()> on_expired;
};

using SignalSet = uint64_t;
constexpr SignalSet signal_bit(int signal) { return SignalSet{1} << (signal - 1); }
// As rt_sigaction() passes it.
struct SignalAction {
  bool is_default() const { return handler == 0; }
  bool is_ignored() const { return handler == 1; }

  uint64_t handler, flags, restorer;
  SignalSet mask;
};

struct Descriptor {
  FilePtr file;
  bool closes_on_exec = false;
};

// What fork() copies.
struct Heritage {
  int group = 0;
  int session = 0;
  int command = 0;  // the key in Kernel::commands, or 0 for a process of the program
  std::map<int, Descriptor> descriptors;
  InodePtr directory;
  User user;
  mode_t umask = 022;
  std::array<SignalAction, 65> actions{};
  std::map<int, rlimit> limits;  // those that were set
  std::string program;
  std::vector<std::string> arguments;
  std::vector<std::string> environment;
  std::string auxiliary_vector;
  uint64_t stack_address = 0;
  uint64_t entry_address = 0;
  std::shared_ptr<Code> code;
  bool has_shared_memory = false;
  int niceness = 0;  // only told back: the seed decides who runs
};

struct Transfers {
  uint64_t count = 0;
  uint64_t bytes = 0;
};

struct Process : Heritage {
  // These throw EBADF or EMFILE.
  Descriptor& descriptor(int number);
  int add(FilePtr file, bool closes_on_exec, int least = 0);
  void close(int number);
  rlimit limit(int resource) const;

  int pid = 0;
  int parent = 1;
  int parent_death_signal = 0;
  bool adopts_orphans = false;
  uint64_t memory_id = 0;  // equal in processes that share their memory
  int64_t cpu_ns = 0;
  Transfers reads, writes;
  bool is_out_of_memory = false;
  bool is_stopped = false;
  std::optional<int> exit_status;  // as wait() gives it
  std::vector<siginfo_t> signals;
  std::map<int, std::shared_ptr<Timer>> timers;  // those of setitimer() have negative ids
  std::map<uint64_t, std::shared_ptr<AioContext>> aio_contexts;
};

struct FutexWait {
  std::pair<uint64_t, uint64_t> key;
  uint32_t bits;
  uint64_t ordinal;
};

// See scheduling_calls.cpp.
struct Scheduling {
  uint64_t affinity = ~uint64_t{0};
  int policy = 0;
  int priority = 0;
};

struct Thread {
  int tid = 0;
  std::string name;
  std::shared_ptr<Process> process;
  std::unique_ptr<Tracee> task;  // null once the thread has ended
  Scheduling scheduling;

  uint64_t call_number = 0;  // of its current or last call
  uint64_t call_key = 0;     // a hash of its number, its first argument and its paths
  std::string call_text;     // only if calls are traced
  std::optional<Wait> wait;
  std::optional<FutexWait> futex;
  std::function<const void*()> lock_holder;  // while it waits for a lock: who has that now
  bool is_stalled = false;
  int64_t parked_until_ns = 0;
  int64_t busy_until_ns = 0;                 // see BusyComputer
  std::map<uint64_t, uint64_t> call_counts;  // by their numbers
  int fruitless_count = 0;  // how often in a row it has yielded, or was found spinning
  int64_t yield_count = 0;  // since its last other call
  bool has_polled = false;  // its last call has found nothing, or has only read the clock

  SignalSet mask = 0;
  std::optional<SignalSet> mask_after_call;
  std::vector<siginfo_t> signals;
  stack_t signal_stack{nullptr, SS_DISABLE, 0};
  std::map<uint64_t, std::string> interrupted_vectors;  // by the address of the signal's frame
  int last_fault = 0;                                   // the signal
  uint64_t clear_tid_address = 0;
  uint64_t robust_list_address = 0;
};

struct SharedSegment {
  int key;
  InodePtr file;
};

// A file in memory that programs have mapped. It may live only in their mappings.
struct MappedFile {
  std::shared_ptr<RealFd> data;
  std::string name;
  std::weak_ptr<Inode> written{};  // if a mapping can change a simulated file
};

// See Machine::start_command().
struct Command {
  CommandReader on_line;
  int first_pid = 0;
  std::optional<ProgramExit> exit{};
};

// Where the machine waits for a fault. It is thrown out of a call that has had no effect yet.
struct StepStop {
  int tid;
  bool is_before_call;
};

// What the seed chooses once for a machine.
enum class Trait : uint8_t { kUptime, kListing };

// How the kernel reaches the system calls, which are a layer above it. calls.h explains each.
struct CallHandlers {
  int64_t (*answer)(Kernel&, Thread&);
  void (*complete_requests)(Kernel&);
  void (*release_futexes)(Kernel&, Thread&);
};

struct Kernel final : SocketLayer {
  Kernel(MachineOptions given, CallHandlers handlers);
  ~Kernel() override;
  // Lets `clock` show `clock_file`.
  void map_clock();

  std::string host_name() const;
  uint64_t trait(Trait which) const {
    return tally::draw(draw(Stream::kRandomBytes, 0), static_cast<uint64_t>(which));
  }
  // Moves the monotonic clock by whole seconds. REQUIRES: there are no processes.
  void set_uptime(int64_t seconds);
  uint64_t inode_number(OpenFile& file) override;
  uint64_t file_size_max(uint64_t needed) override;
  std::shared_ptr<Timer> make_timer();
  int refuse(const std::string& what, int error) override;
  void blame_recent_refusals();
  bool does_without(const std::string& what) const;
  // A new start is not to blame for what an earlier one was refused just before its end.
  void forget_recent_refusals();
  void note_disk_trouble() override {
    if (current != nullptr && current->process->command == 0) ++disk_trouble_count;
  }

  void note_work() override {
    if (policies().has_exact_time) idle_call_count = 0;
  }

  bool has_caller() const override { return current != nullptr; }
  Caller caller() const override;
  void forget_caller() override { current = nullptr; }
  void add_system_files() override;
  void end_all_processes() override { end_all(); }
  void forget_shared_segments() override { shared_segments.clear(); }
  void power_on(int64_t uptime_s) override;

  // Call the first before a task maps `data`. Both return null for a file of the real computer.
  MappedFile* note_mapping(const std::shared_ptr<RealFd>& data, const std::string& name = "");
  const MappedFile* file_of(const Mapping& mapping) const;

  // ---- scheduler.cpp
  // Runs threads until `until_ns`. Returns when there is more to do.
  int64_t run(int64_t until_ns);
  void finish_call(Thread& thread, int64_t result);
  void stall(Thread& thread) const;
  [[noreturn]] void give_up_at(const Thread& thread, const std::string& what);

  // ---- steps.cpp
  void before_change(StepType type, std::string_view verb, const Inode& file) override;
  void before_change(StepType type, std::string_view verb, const Found& at,
                     const Found* to) override;
  void before_transfer(std::string_view verb, TcpSocket socket, int& count) override;
  // These come after the effect.
  void after_line(std::string_view line);
  void after_rename(const Inode& inode, bool replaces) override;
  void after_failed_sync();
  // Tells MachineOptions::on_text. `number` is the descriptor that has got `bytes`.
  void tell_use(TextUse::Kind kind, const Process& process, const InodePtr& file, int number = -1,
                std::string_view bytes = {}) const;
  Thread* thread_at_step() const { return step_stop ? find_thread(step_stop->tid) : nullptr; }

  // ---- processes.cpp
  std::shared_ptr<Process> add_process(const Heritage& heritage);
  Thread& add_thread(std::shared_ptr<Process> process, std::unique_ptr<Tracee> task, int tid);
  Process* find_process(int pid) const;
  Owner owner_of(int pid) const override;
  Thread* find_thread(int tid) const;
  // The one that has just run, or else the oldest, or null.
  Thread* last_thread_of(const Process& process) const;
  void end_thread(Thread& thread);
  void end_process(Process& process, int status, int own_signal = 0);
  // Ends the processes of one command, or all, without any signal.
  void end_all(std::optional<int> command = std::nullopt);
  bool has_program() const;

  const CallHandlers calls;
  std::shared_ptr<RealFd> clock_file;
  int64_t origin_ns = 0;  // the monotonic clock at Time()
  ThreadDelays delays{*this};
  BusyComputer busy{*this};
  std::vector<std::weak_ptr<Timer>> timers;
  std::map<uint64_t, MappedFile> mapped_files;  // by the real number of their inode
  size_t mapped_count_after_cleaning = 0;
  std::map<int, SharedSegment> shared_segments;

  std::map<int, std::shared_ptr<Process>> processes;  // also those that nobody has waited for
  std::vector<std::shared_ptr<Thread>> threads;       // oldest first; some may have ended
  std::vector<Thread*> waiters;                       // longest wait first; some may wait no longer
  Thread* current = nullptr;                          // whose call is being answered
  bool may_take_step = false;                         // in that call
  std::optional<StepStop> step_stop;
  int last_id = 99;
  int first_pid = 0;
  int stop_signal = 0;  // see Machine::send_signal()
  uint64_t disk_trouble_count = 0;
  // No event tells a machine what others do to a shared volume, so it looks again and again.
  bool waits_for_shared_lock = false;
  bool watches_shared_files = false;
  std::optional<ProgramExit> exit;
  std::shared_ptr<Queue> input;
  std::map<int, Command> commands;
  int command_count = 0;

  int last_tid = 0;             // the thread that ran last
  int64_t busy_call_count = 0;  // since all threads last waited
  int64_t idle_call_count = 0;  // since then, or since a call last moved bytes or was new
  std::unordered_set<uint64_t> known_calls;  // see Thread::call_key
  uint64_t polling_call_count = 0;
  uint64_t spin_count = 0;
  bool is_near_memory_limit = true;
  uint64_t inherited_bytes = 0;  // of the programs that ours are copies of
  uint64_t own_number_count = 0;
  uint64_t calls_until_stall = 0;
  uint64_t choice_count = 0;  // how often several threads were ready
  uint64_t signal_count = 0;
  uint64_t moved_count = 0;  // grows if a waiting call has moved bytes, which may end other waits
  uint64_t memory_count = 0;
  uint64_t digest = 0;
  struct Moment {
    uint64_t call_count;
    int64_t ns;
    uint64_t disk_trouble_count;
  };
  std::map<std::string, Moment> first_refusals;
  std::map<std::string, uint64_t> refusals;
  std::map<std::string, int> refusal_errors;  // of the program, and not of commands
  std::map<std::pair<int, std::string>, uint64_t> refusals_by_command;
  std::string interpreter;  // that execute() has last looked for
  std::string breakdown;
  std::optional<Stack> stuck_stack;  // of the thread that has caused it
};

// ---- kernel.cpp
// The kernels of all machines of this process.
std::vector<Kernel*>& all_kernels();

// ---- system_files.cpp and proc_files.cpp
void add_system_files(Kernel& kernel);
// Runs before each lookup in /proc (proc_files.cpp).
void refresh_proc(Kernel& kernel, const InodePtr& proc);
// Java and others take the home directory from /etc/passwd, and not from $HOME.
void set_home_directory(Kernel& kernel, const std::string& path);

// ---- scheduler.cpp
int64_t next_yield_ns(const Kernel& kernel, Thread& thread);

// ---- stacks.cpp and core_file.cpp
std::string thread_text(const Thread& thread);
std::string state_text(const Thread& thread);
Stack stack_of(const Kernel& kernel, const Thread& thread);
CoreFile write_core(const Kernel& kernel, const Thread& thread, int signal,
                    const std::string& folder);

// ---- modules.cpp
std::vector<Module> modules_of(const Kernel& kernel, const Tracee& task);

// ---- call_names.cpp
// Returns the number as text if it has no name that we know.
std::string call_name(uint64_t number);

// ---- exec.cpp
// Replaces the program of the thread's process by `file`, which was named `path`.
void execute(Kernel& kernel, Thread& thread, InodePtr file, const std::string& path,
             std::vector<std::string> arguments, const std::vector<std::string>& environment);

// ---- memory_limit.cpp
// Kills the largest processes while the machine needs more memory than it has. The current thread
// is about to take `more_bytes`.
void enforce_memory_limit(Kernel& kernel, uint64_t more_bytes = 0);

// ---- signals.cpp
void note_crash(Kernel& kernel, const Process& process);
siginfo_t signal_info(int signal, int code, int sender);
siginfo_t signal_info(int signal, int code, const Process& sender);
// To the whole process if `thread` is null.
void queue_signal(Kernel& kernel, Process& process, Thread* thread, const siginfo_t& info);
SignalSet pending_signals(const Thread& thread);
std::optional<siginfo_t> take_signal(Thread& thread, SignalSet among);
// Acts on one signal that the thread can take now. Returns false if there is none.
bool deliver_signal(Kernel& kernel, Thread& thread);
void deliver_fault(Kernel& kernel, Thread& thread);
// Undoes the frame of a handler, and returns the former rax.
int64_t return_from_handler(Thread& thread);
bool is_on_signal_stack(const Thread& thread);

}  // namespace tally::sim::os
