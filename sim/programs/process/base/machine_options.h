// What the owner of a Machine passes to it, and what its callbacks get.
#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "core/env.h"
#include "sim/programs/process/base/addresses.h"
#include "sim/programs/process/base/container.h"
#include "sim/programs/process/base/deeds.h"
#include "sim/programs/process/base/policies.h"
#include "sim/programs/process/image/image.h"
#include "sim/world/steps/passes.h"
#include "sim/world/steps/step.h"
#include "sim/world/story_place.h"

namespace tally::sim {

class MachineObserver;
class SimDisk;
class SimTcp;
namespace os {
struct SharedVolumes;
}

#if defined(__SANITIZE_ADDRESS__)
inline constexpr bool kIsSanitizerBuild = true;
#elif defined(__has_feature)
inline constexpr bool kIsSanitizerBuild = __has_feature(address_sanitizer);
#else
inline constexpr bool kIsSanitizerBuild = false;
#endif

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
  Deeds deeds = {};
  std::string parent_program = {};  // without its folder; "" for process 1
  bool is_awaited = false;          // its parent is blocked in a call of the wait() family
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
  bool is_stderr = false;     // the file is that of the descriptor 2
  bool is_printed = false;    // so kPrint has had these bytes
  bool is_discarded = false;  // for kPrint: it goes to /dev/null
  int tid = 0;
};

// Holds the thread that makes the `ordinal`th pass at a point. Passes at a site count from the
// order on, and calls from the start of their thread.
struct Hold {
  int64_t id = 0;  // of the fault
  HoldPoint point = {};
  uint64_t ordinal = 1;
  int64_t length_us = 0;
  // While it lasts, each likely site begins a new turn. The last turn before its end is reported.
  bool is_traced = false;
  int after_tid = 0;  // at a site: passes count only once this thread has been started
};

// Draws holds of up to this length while the programs run: at sites, or after one call in so many.
struct HoldSearch {
  int64_t id = 0;
  uint64_t choice = 0;  // any number
  int64_t length_us = 0;
  uint64_t calls_per_hold = 0;  // 0 for sites
};

struct HeldThread {
  int pid = 0;
  int tid = 0;
  Time at;
  // The same hold would have happened if it had been ordered at this time of the plan.
  int64_t ordered_ms = 0;
};

// Gets the output of a command, as MachineOptions::on_line does.
using CommandReader = std::function<void(std::string_view line, const OutputWrites&)>;

// Where the disk appears, and the image that fills it there, unless the machine's own does.
using Volumes = std::map<std::string, ImagePtr>;

struct MachineOptions {
  uint64_t seed = 0;
  uint32_t number = 0;  // in `tcp`
  // Tells apart up to 13 machines that have one number, so that they pick different free ports.
  uint32_t sibling = 0;
  // The names in /etc/hosts, by the numbers of the machines, or "". Aliases follow after spaces.
  std::vector<std::string> host_names{};
  os::Addresses addresses{};
  std::optional<os::NameDirectory> names{};     // for a name server at 127.0.0.11, as in Docker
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
  // The same, but only after many passes in one turn. See Machine::spins().
  std::vector<uint64_t> spins{};
  ImagePtr image{};                        // null: the files of the real computer
  Volumes volumes = {{"/data", nullptr}};  // with a `disk`, there must be one
  // Real files and folders (the values) that programs can read under other absolute paths (the
  // keys), also below /tmp. Their real place, owner and times stay hidden.
  std::map<std::string, std::string> mounts{};
  // Absolute paths and their contents. Those below /data are on every new disk, and writable.
  std::map<std::string, std::string> files{};

  MachinePolicies policies = kServerPolicies;
  // A thread runs until it waits or its slice ends, and the one that has been ready for longest
  // follows. So only holds vary the order. Otherwise, the seed chooses at each call.
  bool has_plain_order = false;
  bool lists_passes = false;  // see Machine::passes()
  // Checks all of the kernel's state after each turn. This is slow, and changes no run.
  bool checks_invariants = kIsSanitizerBuild;
  // Programs see the files of the real computer as its user does, and can change copies of them.
  // The temporary folders still begin empty, except for `mounts`.
  bool copies_real_files = false;
  // With `copies_real_files` or `container`: returns true for real paths that programs must not
  // see.
  std::function<bool(const std::string& real_path)> hides{};

  // The callbacks must not call the machine, except to look at threads, and for write_core().
  // A line, without its end, that a program has written to the descriptor 1 or 2. For its
  // writes, see MachineObserver::on_output().
  std::function<void(int descriptor, std::string_view line, const OutputWrites&)> on_line{};
  // The program, and not a command, takes a step. That of kReport has the whole line as its name.
  // If this returns true, run() ends there, and the next one goes on.
  std::function<bool(const NodeStep&)> on_step{};
  // A sentence for the story, such as which thread stalls.
  std::function<void(const std::string& text)> on_remark{};
  std::function<void(const TextUse&)> on_text{};
  std::function<void(const Death&)> on_death{};
  // A process of the program is killed with all others, and so gets no Death.
  std::function<void(const Deeds&)> on_killed{};
  // A thread is being held, just as it would by this order. Holds need this.
  std::function<void(const Hold&, const HeldThread&)> on_hold{};
  // The last turn before the end of a traced hold begins, or has ended.
  std::function<void(int tid, Time at, bool has_ended)> on_last_turn{};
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
  // For a command: if it succeeds, the processes that it has left become the program's.
  bool leaves_children = false;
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

}  // namespace tally::sim
