// The state of a simulated machine: its threads, processes, timers and files.
#pragma once

#include <fmt/format.h>

#include <algorithm>

#include "core/draw.h"
#include "sim/plan/streams.h"
#include "sim/programs/process/kernel/async_io.h"
#include "sim/programs/process/kernel/holds.h"
#include "sim/programs/process/kernel/mapped_files.h"
#include "sim/programs/process/kernel/memory_limit.h"
#include "sim/programs/process/kernel/process.h"
#include "sim/programs/process/kernel/refusals.h"
#include "sim/programs/process/kernel/scheduler.h"
#include "sim/programs/process/kernel/thread_queues.h"
#include "sim/programs/process/sockets/socket_layer.h"
#include "sim/programs/process/tracer/processor.h"
#include "sim/programs/process/tracer/runtime.h"
#include "sim/world/scene.h"

namespace tally::sim::os {

// What programs are told.
inline constexpr std::string_view kKernelRelease = "5.15.0";
inline constexpr int kFirstPid = 100;
// The command of a container. On any other machine, it is only a number.
inline constexpr int kInitPid = 1;

// The program that Machine::start() has last started, with all its processes.
struct MainProgram {
  int first_pid = 0;                // 0 before the first start
  int stop_signal = 0;              // see Machine::send_signal()
  std::optional<ProgramExit> exit;  // is set when its last process ends, but not by end_all()
  std::shared_ptr<Queue> input;     // behind its descriptor 0
};

// See Machine::start_command().
struct Command {
  CommandReader on_line;
  int first_pid = 0;
  std::optional<ProgramExit> exit{};
  bool leaves_children = false;  // see ProgramStart
};

// Shared memory of System V.
struct SharedSegment {
  // Each mapping of the segment, in any process, holds one reference to `origin`.
  uint64_t attach_count() const { return static_cast<uint64_t>(origin.use_count() - 1); }

  int key;
  InodePtr file;  // also has the owner and the rights
  OriginPtr origin;
  Owner creator;
  int creator_pid;
  int last_pid = 0;  // that has called shmat() or shmdt()
  int64_t attached_s = 0;
  int64_t detached_s = 0;
  bool is_removed = false;  // it has no key any more, and ends with its last mapping
};

// What the seed chooses once for a machine.
enum class Trait : uint8_t { kUptime, kListing };

// How the kernel reaches the system calls, which are a layer above it. calls.h explains each.
struct CallHandlers {
  int64_t (*answer)(Kernel&, Thread&);
  void (*complete_requests)(Kernel&);
  void (*release_futexes)(Kernel&, Thread&);
};

// Why a machine cannot go on.
struct BreakdownRecord {
  std::string text;                  // empty while it can; never becomes empty again
  std::optional<Stack> stuck_stack;  // of the thread that has caused it, if one has
};

// Each group of members names the file that writes them. Other files only read them, unless a
// comment says otherwise.
struct Kernel final : SocketLayer {
  Kernel(MachineOptions given, CallHandlers handlers);
  ~Kernel() override;

  // These parts keep their own state.
  const CallHandlers calls;
  Scheduler scheduler{*this};
  ThreadQueues queues{*this};
  Holds holds{*this};
  Refusals refusals{*this};
  AsyncIo async_io{*this};
  MappedFiles mapped_files{*this};
  MemoryLimit memory_limit{*this};

  // ---- kernel.cpp
  // Lets `clock` show clock_file().
  void map_clock();
  const std::shared_ptr<RealFd>& clock_file() const { return clock_file_; }
  // The monotonic clock at Time().
  int64_t origin_ns() const { return origin_ns_; }
  // Moves the monotonic clock by whole seconds. REQUIRES: there are no processes.
  void set_uptime(int64_t seconds);
  // The timer runs while its owner keeps it.
  std::shared_ptr<Timer> make_timer();
  // Returns when the next timer expires.
  int64_t expire_timers();
  std::string host_name() const;
  uint64_t trait(Trait which) const {
    return tally::draw(draw(Stream::kRandomBytes, 0), static_cast<uint64_t>(which));
  }
  uint64_t inode_number(OpenFile& file) override;
  uint64_t file_size_max(uint64_t needed) override;
  int refuse(const std::string& what, int error) override { return refusals.add(what, error); }
  void refuse_host(const std::string& host) override { refusals.add_host(host); }
  void note_disk_trouble() override;
  void note_work() override {
    if (policies().has_exact_time) scheduler.note_progress();
  }
  bool has_caller() const override { return current != nullptr; }
  Caller caller() const override;
  void forget_caller() override { current = nullptr; }
  void add_system_files() override;
  void end_all_processes() override { end_all(); }
  void forget_shared_segments() override { shared_segments.clear(); }
  void power_on(int64_t uptime_s) override;

  // ---- scheduler.cpp
  // The thread for which the kernel acts now, or null between two calls of Scheduler::run().
  // aio_calls.cpp sets it too, for the requests of each process.
  Thread* current = nullptr;
  // See Machine::digest(). calls.cpp adds the paths and bytes that a call passes.
  uint64_t digest = 0;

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

  // ---- processes.cpp
  int new_id() { return ++last_id_; }
  // REQUIRES: there are no processes.
  void number_anew();
  int last_id() const { return last_id_; }
  uint64_t new_memory_id() { return ++memory_count_; }
  std::shared_ptr<Process> add_process(const Heritage& heritage, bool is_init = false);
  // As getppid() tells it.
  int parent_id(const Process& process) const;
  Thread& add_thread(std::shared_ptr<Process> process, std::unique_ptr<Tracee> task, int tid);
  // By their ids, also those that have ended and that their parent has not waited for.
  const std::map<int, std::shared_ptr<Process>>& processes() const { return processes_; }
  // The oldest first. One that has ended has no task, and stays until remove_ended_threads().
  const std::vector<std::shared_ptr<Thread>>& threads() const { return threads_; }
  Process* find_process(int pid) const;
  Owner owner_of(int pid) const override;
  Thread* find_thread(int tid) const;
  // The one that has just run, or else the oldest, or null.
  Thread* last_thread_of(const Process& process) const;
  void end_thread(Thread& thread);
  void remove_ended_threads();
  void end_process(Process& process, int status, int own_signal = 0);
  // Forgets a process. REQUIRES: it has ended.
  void reap(int pid);
  // Ends the processes of one command, or all, without any signal.
  void end_all(std::optional<int> command = std::nullopt);
  bool has_program() const;

  // ---- invariants.cpp
  // Fails a CHECK if the state is inconsistent. Call this only between turns.
  void check_invariants() const;

  // ---- machine.cpp; processes.cpp sets each `exit`
  MainProgram program;
  std::map<int, Command> commands;  // by Heritage::command, until Machine::end_command()
  int command_count = 0;            // of all that were ever started
  BreakdownRecord breakdown;        // is also set by whoever cannot throw a Breakdown

  // ---- exec.cpp
  // What execute() has last looked for on behalf of a script or a program, for an error message.
  std::string interpreter;

  // ---- signals.cpp
  uint64_t signal_count = 0;  // of all that were ever queued; the edges of a signalfd

  // ---- terminal.cpp
  std::map<int, std::weak_ptr<Terminal>> terminals;  // by Terminal::index

  // ---- segment_calls.cpp
  std::map<int, SharedSegment> shared_segments;  // by their ids; some may have ended

 private:
  // ---- kernel.cpp
  const std::shared_ptr<RealFd> clock_file_;
  int64_t origin_ns_ = 0;
  std::vector<std::weak_ptr<Timer>> timers_;  // the oldest first, in which order they expire
  uint64_t own_number_count_ = 0;             // see OpenFile::own_number

  // ---- processes.cpp
  std::map<int, std::shared_ptr<Process>> processes_;
  std::vector<std::shared_ptr<Thread>> threads_;
  std::vector<int> ended_tids_;  // Thread::first_tid of those in `threads_` that have ended
  int last_id_ = kFirstPid - 1;  // of a process or a thread; only number_anew() lowers it
  uint64_t memory_count_ = 0;
};

// ---- kernel.cpp
// The kernels of all machines of this process.
std::vector<Kernel*>& all_kernels();

// ---- system_files.cpp, proc_files.cpp and proc_maps.cpp
void add_system_files(Kernel& kernel);
// Runs before each lookup in /proc (proc_files.cpp).
void refresh_proc(Kernel& kernel, const InodePtr& proc);
// An Inode::text that notes who reads it.
std::function<std::string()> made_up_text(Kernel& kernel, const char* what, std::string text);
std::string maps_text(const Kernel& kernel, const Tracee& task);
// Java and others take the home directory from /etc/passwd, and not from $HOME.
void set_home_directory(Kernel& kernel, const std::string& path);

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
// What RLIMIT_STACK gives the main thread. No stack is larger than the machine's memory.
uint64_t stack_bytes_of(const Kernel& kernel, const Process& process);
// Replaces the program of the thread's process by `file`, which was named `path`.
void execute(Kernel& kernel, Thread& thread, InodePtr file, const std::string& path,
             std::vector<std::string> arguments, const std::vector<std::string>& environment);

// ---- signals.cpp
void note_crash(Kernel& kernel, const Process& process);
siginfo_t signal_info(int signal, int code, int sender);
siginfo_t signal_info(int signal, int code, const Process& sender);
// To the whole process if `thread` is null.
void queue_signal(Kernel& kernel, Process& process, Thread* thread, const siginfo_t& info);
// Sends a signal of the kernel to each process of a group.
void signal_group(Kernel& kernel, int group, int signal);
// True if no shell could let the process go on, so that a terminal must not stop it.
bool is_in_orphaned_group(const Kernel& kernel, const Process& process);
SignalSet pending_signals(const Thread& thread);
// Those that the thread would act on now.
SignalSet deliverable_signals(const Thread& thread);
std::optional<siginfo_t> take_signal(Thread& thread, SignalSet among);
// Acts on one signal that the thread can take now. Returns false if there is none.
bool deliver_signal(Kernel& kernel, Thread& thread);
void deliver_fault(Kernel& kernel, Thread& thread);
// Undoes the frame of a handler, and returns the former rax.
int64_t return_from_handler(Thread& thread);
bool is_on_signal_stack(const Thread& thread);

// ---- deeds.cpp

// The process has loaded a program.
void begin_deeds(const Kernel& kernel, Process& process);
// The thread returns from its call with this result.
void note_deed(const Kernel& kernel, Thread& thread, int64_t result);
Deeds deeds_of(const Kernel& kernel, const Process& process);
// Adds what `process` has done, and what its parent does.
Death with_deeds(const Kernel& kernel, const Process& process, Death death);

}  // namespace tally::sim::os
