// Machine runs unchanged x86-64 Linux programs on a simulated clock, network and disk. To them, it
// is the kernel: it answers all their system calls, except those for private memory. README.md in
// this folder explains how.
//
// Programs can write to /data, which is on the disk, and to /tmp, /var/tmp, /run and /dev/shm,
// which a power loss empties. They can read the other files of the real computer. With an image,
// they have its files instead, and "/data" in this folder stands for all of its volumes.
//
// Use a Machine from one thread only. While it has programs, that thread is bound to one processor,
// and must not wait for children that it has not made itself.
#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "core/types.h"
#include "sim/programs/process/base/machine_options.h"
#include "sim/programs/process/files/shared_volumes.h"
#include "sim/programs/process/tracer/tasks.h"
#include "sim/world/scene.h"

namespace tally::sim {

namespace os {
struct Kernel;
}

// Says why this computer cannot run programs in the simulator, or returns "" if it can.
std::string tracing_problem();
// Like fork(). The child gets copies of all machines of this process, with their programs and
// files, and they run on exactly as the originals would. Returns -1, and why in `problem`, if this
// computer does not allow that. Until the child has ended, the parent must leave its machines
// alone. The copies are children of the process that has started the first programs, so it must
// reap them.
int fork_with_machines(std::string& problem);
// The same for a child that will neither use nor destroy any machine that exists now.
int fork_without_machines();

// Reads the stacks that Go or Java have printed. With a `tid`, only that thread of Java.
std::vector<Stack> printed_stacks(const std::string& output, int tid = 0);

bool is_system_call(const std::string& name);

class Machine {
 public:
  // `tcp` and `disk` of the options must outlive the machine.
  explicit Machine(MachineOptions options);
  ~Machine();

  // Loads a program, which begins in the next run(). Returns "", or why that is impossible.
  // REQUIRES: !is_running()
  std::string start(const ProgramStart& start);
  // Runs threads until all wait, 200 microseconds have passed, or the disk has reached a crash
  // point. Returns when it must be called again, or kNever. Also call it when sockets are ready,
  // when a disk call has completed, and after any function that changes the machine.
  // `plan_ms` is the same moment in the time by which delays are ordered.
  // REQUIRES: `now` never goes back.
  Time run(Time now, int64_t plan_ms = 0);
  // Ends all processes at once, also those of commands. The files stay as they are.
  void kill();
  // Sends a signal to the started program, and later to the processes that it leaves behind.
  void send_signal(int signal);
  // The last signal of send_signal() since the start of the program, or 0.
  int stop_signal() const;
  // Of the processes of the program that run now.
  std::vector<Deeds> deeds() const;
  // True while a process of the program exists. If the started program exits with 0, its children
  // run on, as a daemon does. Any other end of it ends them too.
  bool is_running() const;
  bool has_thread(int tid) const;
  // True if a socket has a port whose number its program has chosen.
  bool has_fixed_port() const;
  // How the program, or else the last process of the daemon, has ended. Not set by kill().
  std::optional<ProgramExit> exit() const;

  // Loads a command that runs beside the program, or without one, and returns its number. It has
  // no input, and `on_line` gets its output. It ends with its first process, and takes all others
  // with it. A command that cannot be loaded prints why, and exits with 127.
  int start_command(const ProgramStart& start, CommandReader on_line);
  // Returns nullopt while the command runs.
  std::optional<ProgramExit> command_exit(int number) const;
  // Kills the command if it still runs, and forgets it.
  void end_command(int number);

  // How often the program, and not a command, has learnt of a full or failing disk.
  uint64_t disk_trouble_count() const;
  // True if the next fresh root will lack a file that was synced.
  bool has_synced_in_root() const;
  // Makes all of /data durable at once.
  void sync();
  // See MachineOptions::has_harsh_disk. REQUIRES: all of /data is durable.
  void set_harsh_disk(bool is_harsh);
  // The next power loss takes all unsynced data, and either no new name or all.
  void lose_all_next(bool keeps_names);
  // The changes of /data are numbered. These return the newest one, and the newest data that a sync
  // has saved under a durable name.
  uint64_t last_change() const;
  uint64_t last_saved_change() const;
  // Returns true if /data may change through a mapping, which last_change() shows only later.
  bool hides_changes() const;
  // Returns true if a power loss could still take data that is this old.
  bool has_unsaved_data(uint64_t last_change) const;
  // Changes the disk and the cache. Returns a sentence for the story, or "" if no file fits.
  std::string damage(const FileDamage& damage);

  // The started program reads these bytes from the descriptor 0.
  void write_input(std::string_view bytes);
  void close_input();
  // Passes the lines that have no end yet to the callbacks.
  void flush_lines();

  // One of the threads that make the next calls stops there, until release_threads() or kill().
  // `choice` is any random number. If run() has ended at a step, it is the thread of that step.
  void stall_thread(uint64_t choice);
  void release_threads();
  void hold(const Hold& order);
  // Only one search at a time can be at sites, or this returns false.
  bool begin_search(const HoldSearch& search);
  // Ends the holds and searches with this id. Returns true if a thread can go on now.
  bool end_holds(int64_t id);
  // For each site at which a search has seen a thread, or a thread was held.
  const std::map<CodePlace, uint64_t>& hold_counts() const;
  // Needs MachineOptions::lists_passes, which changes no run.
  const Passes& passes() const;
  // For experiments on a plain order. From `from` on, `seed` chooses the next thread at each call.
  void mix_threads(Time from, uint64_t seed);
  // Holds the first thread that would run from `at` on. If it stands at a site, its siblings that
  // come there wait with it.
  void hold_next_turn(Time at, Duration length);
  // MachineOptions::spins, and after a breakdown those that would have prevented it, if there is
  // room. Real time tells that a thread spins, so the machine cannot simply go on.
  const std::vector<uint64_t>& spins() const;
  // What the machine sends to itself over TCP or UDP now arrives up to so late, but in order.
  // `choice` is any number that picks the delays. The length 0 ends this.
  void slow_loopback(Duration length_max, uint64_t choice);
  // How often it has sent something to itself, slowly or not.
  uint64_t loopback_count() const;
  // The machine with this number has moved. REQUIRES: if it is this one, nothing runs on it.
  void set_addresses(uint32_t number, const os::Addresses::Attachments& addresses);
  // Moves CLOCK_REALTIME in either direction. The monotonic clocks follow `now` alone, and
  // begin anew after a power loss.
  void jump_wall_clock(Duration by);
  void set_seed(uint64_t seed);
  // The machine's solo lasts until its first thread waits, binds a socket, or starts a thread or a
  // process. After this call, run() returns at that point.
  void stop_after_solo();
  // Returns nullopt during the solo.
  std::optional<uint64_t> solo_call_count() const;

  // A hash of all calls so far, with their times, their results and the bytes that they have sent.
  uint64_t digest() const;
  uint64_t call_count() const;
  // Returns true if much of the machine's cost has gone into polling or spinning.
  bool is_restless() const;
  // What programs have asked for and we lack, such as "the system call mq_open", and how often.
  // They got an error, and have gone on.
  const std::map<std::string, uint64_t>& lacks() const;
  // The same for what some real machines lack too, such as io_uring. Most programs do without.
  // The program and each command count apart, and this has the highest of these counts.
  const std::map<std::string, uint64_t>& refusals() const;
  // What programs have asked for, and got a stand-in, such as "the use of memory". Each is false
  // if only libraries may have asked for it, as they do in any program.
  const std::map<std::string, bool>& made_up() const;
  // Those of the program whose error, such as "Operation not supported", the text quotes.
  std::vector<std::string> refusals_quoted_in(std::string_view text) const;
  // True if the program was refused this, and has gone on.
  bool does_without(const std::string& what) const;
  // Not empty if the machine cannot go on, for example after a loop that never yields. It then has
  // no processes.
  const std::string& breakdown() const;
  // Hashes of what came from the real computer: files and listings ("/usr/lib/") by the paths that
  // programs see, and "the processor". Reads those files.
  std::map<std::string, uint64_t> inputs() const;

  // None of these four changes a run.
  // With `asks_runtime`, which is slow, it shows the methods in which a JVM next stops that thread,
  // or the lines of a test in Python.
  Stack stack_of(int tid, bool asks_runtime = false) const;
  // Of all threads, goroutines and commands. After a breakdown, that of the thread that was stuck.
  std::vector<Stack> stacks() const;
  // The same without asking a runtime.
  std::vector<Stack> thread_stacks() const;
  // For a callback: `look` is called before the next turn, where it may call stacks().
  void look_after_turn(std::function<void()> look);
  // One thread of each process.
  std::vector<int> process_threads() const;
  CoreFile write_core(int tid, int signal, const std::string& folder) const;

  // Returns the content of a file as a program would read it now.
  std::optional<std::string> read_file(const std::string& path) const;
  // Returns the names in a folder, and the modes of what they lead to, or 0.
  std::map<std::string, uint32_t> list_files(const std::string& folder) const;
  // Copies /data and /tmp into the real folder `folder`, which must not exist. Returns "" or an
  // error.
  std::string save_files(const std::string& folder) const;

 private:
  const std::unique_ptr<os::Kernel> kernel_;
};

}  // namespace tally::sim
