// The code in the memory of a process: which files it comes from, and our breakpoints in it.
#pragma once

#include <map>
#include <string>
#include <vector>

#include "sim/programs/process/elf/patches.h"
#include "sim/programs/process/tracer/ranges.h"
#include "sim/programs/process/tracer/tracee.h"

namespace tally::sim::os {

inline constexpr std::string_view kOwnDescriptors = "/proc/self/fd/";

// An executable mapping of a file.
struct Module {
  const Binary* binary;  // lives as long as the simulator
  uint64_t bias;         // from the addresses of the file to those in memory
  uint64_t begin, end;
};

// Returns null outside of `modules`.
const Module* module_at(const std::vector<Module>& modules, uint64_t address);
// Returns a path for other programs. A file that is only in a machine is copied into `folder`.
std::string real_path_of(const Binary& binary, const std::string& folder);

// Returns nullopt if the file is no ELF.
std::optional<Patches> patches_of(const RealFd& file);

// Whoever wants a breakpoint plants it. It goes when a thread reaches it, and nobody wants it.
// Patches stay.
class Breakpoints {
 public:
  // Does nothing unless the eight bytes there are `code`: other code may have replaced it.
  void plant(const Tracee& task, uint64_t address, uint64_t code);
  // The same for ascending addresses in the file of a module, a page at a time.
  void plant(const Tracee& task, const Module& module, const std::vector<uint64_t>& addresses);
  bool has(uint64_t address) const { return covered_.contains(address); }
  // Returns what plant() needs to put it back. REQUIRES: has(address)
  uint64_t lift(const Tracee& task, uint64_t address);
  void patch(const Tracee& task, uint64_t address, char byte);
  // For pages that have been read from their file again.
  void patch_again(const Tracee& task, Range range);
  void forget(Range range);

  // Like Tracee::read(), but without breakpoints and patches.
  std::string read(const Tracee& task, uint64_t address, size_t count) const;
  // Eight of these bytes, with zeros where nothing is mapped.
  uint64_t code_at(const Tracee& task, uint64_t address) const;

 private:
  void hide(uint64_t address, char* bytes, size_t count) const;

  struct Patch {
    char original, changed;
  };
  std::map<uint64_t, char> covered_;
  std::map<uint64_t, Patch> patches_;
};

// One for each memory. fork() copies it.
struct Code {
  bool has_threads = false;
  // For Holds: as of which of its versions these are listed, and its aims are planted.
  std::vector<Module> modules;
  uint64_t listed_version = 0;
  uint64_t planted_version = 0;
};

}  // namespace tally::sim::os
