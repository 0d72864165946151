// Maps a program and its loader into empty memory, as execve() would.
#pragma once

#include <elf.h>

#include "sim/programs/process/tracer/origins.h"
#include "sim/programs/process/tracer/tracee.h"

namespace tally::sim::os {

// A file that load() can take.
struct Executable {
  // Throws Errno{error} for a bad file, while the process can still be told.
  Executable(std::shared_ptr<RealFd> content, int error);

  std::shared_ptr<RealFd> file;
  OriginPtr origin;
  Elf64_Ehdr header;
  std::vector<Elf64_Phdr> segments;  // those to load
  Range extent{UINT64_MAX, 0};       // of their pages
  uint64_t alignment = kPageBytes;
  std::string loader_path;  // "" for a static program
  bool executes_stack = false;
};

// Also maps the stack and sets rip. Returns the entries of the auxiliary vector that say where
// things are.
std::map<uint64_t, uint64_t> load(Tracee& task, const Executable& program,
                                  const std::optional<Executable>& loader, uint64_t stack_bytes);

}  // namespace tally::sim::os
