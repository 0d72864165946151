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
#include "sim/process/base/addresses.h"
#include "sim/process/base/container.h"
#include "sim/process/image/image.h"
#include "sim/world/scene.h"
#include "sim/world/step.h"

namespace tally::sim {

class MachineObserver;
class SimDisk;
class SimTcp;
namespace os {
struct Kernel;
}

// Says why this computer cannot run programs in the simulator, or returns "" if it can.
std::string tracing_problem();
// The processor time of all programs of this process's machines that are still running. Those that
// have ended count as children in getrusage(). A signal handler may call this.
Duration running_programs_cpu_time();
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

// Where programs can write the lines of Antithesis's SDKs.
inline constexpr std::string_view kSdkDirectory = "/run/antithesis";
inline constexpr std::string_view kSdkOutput = "/run/antithesis/sdk.jsonl";

struct ProgramExit {
  int code = 0;
  int signal = 0;  // 0 if the program has ended by itself
  bool is_out_of_memory = false;

  bool has_failed() const { return code != 0 || signal != 0; }
};

// A process is about to end by itself or by a signal, or is stuck for good.
struct Death {
  int pid = 0;
  int tid = 0;
  int own_signal = 0;  // that it has brought upon itself, even if its handler exits
  bool is_of_command = false;
  std::string program = {};  // without its folder
  int parent = 0;
  std::optional<ProgramExit> exit = {};  // unless it is stuck
  bool ends_program = false;             // no other process of it stays
};

// What a process of the program, and not of a command, does with text that may be a log.
struct TextUse {
  enum class Kind : uint8_t {
    kPrint,  // to the descriptor 1 or 2, wherever that leads
    kAppend,
    kRead,
    kSync,
  };

  Kind kind;
  int pid = 0;
  std::string_view program = {};
  std::string path = {};  // of a regular file, except for kPrint
  std::string_view bytes = {};
  bool is_stderr = false;   // the file is that of the descriptor 2
  bool is_printed = false;  // so kPrint has had these bytes
};

struct CodePlace {
  std::string file;  // without its folder
  uint64_t address = 0;

  auto operator<=>(const CodePlace&) const = default;
};

// Delays the thread that makes the `ordinal`th pass at a place. Without a file, it delays threads
// again and again, for up to this length, and the address is any number that picks the places.
struct DelayOrder {
  int64_t id = 0;
  CodePlace place;
  uint64_t ordinal = 1;
  int64_t length_ms = 0;
};

// Delays threads as they return from system calls: after one call in `count`, by up to this length.
// `place` is any number that picks the calls. With `call`, there is one delay of this length, when
// the thread with the id `place` returns from that call for the `ordinal`th time in its life.
struct BusyOrder {
  int64_t id = 0;
  int64_t length_us = 0;
  uint64_t place = 0;
  uint64_t count = 1;
  std::string call = {};
  uint64_t ordinal = 1;
};

// Where the disk appears, and the image that fills it there, unless the machine's own does.
using Volumes = std::map<std::string, ImagePtr>;

struct MachineOptions {
  uint64_t seed = 0;
  uint32_t number = 0;  // in `tcp`
  // Tells apart up to 13 machines that have one number, so that they pick different free ports.
  uint32_t sibling = 0;
  // The names of all machines, by their numbers. Aliases follow after spaces.
  std::vector<std::string> host_names{};
  os::Addresses addresses{};
  std::optional<Container> container{};         // needs an `image`
  std::shared_ptr<os::SharedVolumes> shared{};  // one for all machines; null: its own
  SimTcp* tcp = nullptr;
  // Gives /data its delays, faults and crash points. SimDisk::crash() is the power loss, and wipe()
  // empties /data. Null: syncs take no time, and nothing is ever lost.
  SimDisk* disk = nullptr;
  // False: a power loss does only what ext4 does with data=ordered. True: a file can also keep its
  // new length without the data, and only the sync of a directory makes names durable.
  bool has_harsh_disk = false;
  uint32_t processor_count = 1;               // what programs are told
  uint64_t memory_bytes = uint64_t{4} << 30;  // beyond this, the largest process is killed
  int64_t epoch_s = 1'893'456'000;            // the wall clock at Time(): 2030-01-01
  // Up to four addresses of instructions, before which a thread lets others run.
  std::vector<uint64_t> yield_points{};
  ImagePtr image{};                        // null: the files of the real computer
  Volumes volumes = {{"/data", nullptr}};  // with a `disk`, there must be one
  // Real files and folders (the values) that programs can read under other absolute paths (the
  // keys), also below /tmp. Their real place, owner and times stay hidden.
  std::map<std::string, std::string> mounts{};
  // Absolute paths and their contents. Those below /data are on every new disk, and writable.
  std::map<std::string, std::string> files{};

  // The program is a test. It may measure time, so timers are exact, and its work is no polling.
  // It ends with its first process, whatever the exit code is.
  bool runs_test = false;
  // Programs see the files of the real computer as its user does, and can change copies of them.
  // The temporary folders still begin empty, except for `mounts`.
  bool copies_real_files = false;
  // With `copies_real_files` or `container`: returns true for real paths that programs must not
  // see.
  std::function<bool(const std::string& real_path)> hides{};

  // The callbacks must not call the machine, except for stack_of() and write_core().
  // A line, without its end, that a program has written to the descriptor 1 or 2.
  std::function<void(int descriptor, std::string_view line)> on_line{};
  // The program, and not a command, takes a step. That of kReport has the whole line as its name.
  // If this returns true, run() ends there, and the next one goes on.
  std::function<bool(const NodeStep&)> on_step{};
  // A sentence for the story, such as which thread stalls.
  std::function<void(const std::string& text)> on_remark{};
  std::function<void(const TextUse&)> on_text{};
  std::function<void(const Death&)> on_death{};
  // A thread is being delayed, just as it would by this order at `begin_ms`. Delays need this.
  std::function<void(const DelayOrder&, int64_t begin_ms, int tid)> on_delay{};
  // A thread is being delayed, just as it would by this order. A busy computer needs this.
  std::function<void(const BusyOrder&)> on_busy{};
  // If set, gets each system call as text.
  std::function<void(const std::string& text)> on_call{};
  // If set, the machine has /usr/lib/libvoidstar.so, which Antithesis's SDKs look for. This gets
  // what they pass to it, each line that is written to kSdkOutput, and "" if the library is opened.
  std::function<void(std::string_view line)> on_sdk_line{};
  MachineObserver* observer = nullptr;  // must outlive the machine
};

struct ProgramStart {
  // The first is the program. Without a slash, it is looked up in the PATH of `environment`.
  std::vector<std::string> arguments{};
  std::vector<std::string> environment{};  // NAME=VALUE; nothing is inherited
  std::string directory = "/data";
  // If nothing else runs, the machine gets a fresh root from this. The program runs as its user.
  ImagePtr image{};
  std::optional<Account> account{};  // in place of that user
};

// Damage to a file below /data.
struct FileDamage {
  enum class Kind : uint8_t { kBit, kZeros, kGarbage, kCut, kMissing };
  Kind kind = Kind::kBit;
  // Only files whose paths below /data begin like this. If it is empty, all but the given `files`.
  std::string prefix{};
  // Any number. It chooses the file, and then a byte that is no padding of zeros.
  uint64_t place = 0;
  uint64_t block_bytes = 512;  // for kZeros and kGarbage
};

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
  // True while a process of the program exists. If the started program exits with 0, its children
  // run on, as a daemon does. Any other end of it ends them too.
  bool is_running() const;
  // True if a socket has a port whose number its program has chosen.
  bool has_fixed_port() const;
  // How the program, or else the last process of the daemon, has ended. Not set by kill().
  std::optional<ProgramExit> exit() const;

  // Loads a command that runs beside the program, or without one, and returns its number. It has
  // no input, and `on_line` gets its output. It ends with its first process, and takes all others
  // with it. A command that cannot be loaded prints why, and exits with 127.
  int start_command(const ProgramStart& start, std::function<void(std::string_view)> on_line);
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
  // Only one order at a time can be without a file, or this returns false.
  bool begin_delays(const DelayOrder& order);
  // Returns true if a thread can go on now.
  bool end_delays(int64_t id);
  // For each place at which a thread has been seen.
  const std::map<CodePlace, uint64_t>& delay_counts() const;
  void begin_busy(const BusyOrder& order);
  void end_busy(int64_t id);
  // What the machine sends to itself over TCP or UDP now arrives up to so late, but in order.
  // `choice` is any number that picks the delays. The length 0 ends this.
  void slow_loopback(Duration length_max, uint64_t choice);
  // How often it has sent something to itself, slowly or not.
  uint64_t loopback_count() const;
  // Moves CLOCK_REALTIME in either direction. The monotonic clocks follow `now` alone, and
  // begin anew after a power loss.
  void jump_wall_clock(Duration by);
  void set_seed(uint64_t seed);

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
