// Processes and threads, and what they wait for.
#pragma once

#include <sys/resource.h>

#include "sim/programs/process/base/times.h"
#include "sim/programs/process/files/user.h"
#include "sim/programs/process/tracer/code.h"

namespace tally::sim::os {

struct AioContext;
struct Terminal;

// Besides values and negative errnos, calls have these results.
inline constexpr int64_t kWaits = INT64_MIN;
inline constexpr int64_t kRestarts = INT64_MIN + 1;  // EINTR, unless the handler has SA_RESTART

// The parent of a process that the simulator has started or adopted. It reaps at once.
inline constexpr int kNoParent = 0;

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
  // If true, `attempt` is repeated only after ThreadQueues::note_change(), which a watcher calls.
  bool is_told = false;
  std::shared_ptr<Watcher> watcher{};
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
  std::weak_ptr<Terminal> terminal;  // see controlling_terminal()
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
  // What prctl() has set, by the option that tells it back.
  std::map<int, int64_t> settings;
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
  int parent = kNoParent;
  int exit_signal = SIGCHLD;  // for its parent
  int parent_death_signal = 0;
  bool adopts_orphans = false;
  uint64_t memory_id = 0;  // equal in processes that share their memory
  int64_t cpu_ns = 0;
  int64_t children_cpu_ns = 0;  // of those that it has waited for
  Transfers reads, writes;
  Deeds deeds;           // without its age
  int64_t began_ns = 0;  // when `deeds` began
  bool is_out_of_memory = false;
  bool is_stopped = false;
  std::optional<int> stop_status;  // of a stop or of going on, until wait() has reported it
  std::optional<int> exit_status;  // as wait() gives it
  std::vector<siginfo_t> signals;
  std::map<int, std::shared_ptr<Timer>> timers;  // those of setitimer() have negative ids
  std::map<uint64_t, std::shared_ptr<AioContext>> aio_contexts;
};

// A memory and an address, or a shared file and an offset. The order of keys must never show.
using FutexKey = std::pair<uint64_t, uint64_t>;

struct FutexWait {
  FutexKey key;
  uint32_t bits;
  uint64_t ordinal;
};

// See scheduling_calls.cpp.
struct Scheduling {
  uint64_t affinity = ~uint64_t{0};
  int policy = 0;
  int priority = 0;
  int disk_priority = 0;
};

struct Thread {
  // Only ThreadQueues uses this.
  struct Place {
    bool is_ready = false;
    int64_t due_ns = kForeverNs;  // when it must be looked at again, unless it is ready
    uint64_t wait_ordinal = 0;    // of its current or last wait, among all of the machine
    int64_t ticket = 0;           // while it is ready: the lowest is next in a plain order
    bool goes_first = false;      // when it is ready again
  };

  bool is_held() const { return is_stalled || tracer != 0 || process->is_stopped; }

  int tid = 0;
  int first_tid = 0;  // orders threads by age, although execve() can change `tid`
  Place place;
  std::string name;
  std::shared_ptr<Process> process;
  std::unique_ptr<Tracee> task;  // null once the thread has ended
  Scheduling scheduling;

  uint64_t call_number = 0;  // of its current or last call
  uint64_t call_key = 0;     // a hash of its number, its first argument and its paths
  std::string call_text;     // only if calls are traced
  int64_t returned_ns = 0;   // from its last call, or 0
  // ThreadQueues sets these two, and must be told when the fields below them change.
  std::optional<Wait> wait;
  std::optional<FutexWait> futex;
  std::function<const void*()> lock_holder;  // while it waits for a lock: who has that now
  bool is_stalled = false;
  int tracer = 0;  // the process that has stopped it with ptrace()
  int64_t parked_until_ns = 0;
  int64_t busy_until_ns = 0;                 // a hold after a call, which no signal ends
  std::map<uint64_t, uint64_t> call_counts;  // by their numbers
  int fruitless_count = 0;        // how often in a row it has yielded, or was found spinning
  int64_t yield_count = 0;        // since its last other call
  int slice_turn_count = 0;       // in a plain order, since it last got its ticket
  int64_t spins_since_ns = 0;     // if it has made no call since it yielded at one of `spins`
  uint64_t spin_yield_count = 0;  // in its life
  bool has_polled = false;        // its last call has found nothing, or has only read the clock

  SignalSet mask = 0;
  std::optional<SignalSet> mask_after_call;
  std::vector<siginfo_t> signals;
  stack_t signal_stack{nullptr, SS_DISABLE, 0};
  std::map<uint64_t, std::string> interrupted_vectors;  // by the address of the signal's frame
  int last_fault = 0;                                   // the signal
  uint64_t clear_tid_address = 0;
  uint64_t robust_list_address = 0;
};

}  // namespace tally::sim::os
