// Starts a program. Linux loads the ELF file; we resolve scripts, and correct what it is told.
#include <elf.h>

#include <cstring>

#include "sim/process/kernel.h"

namespace tally::sim::os {
namespace {

// The interpreter of a script, and its argument if there is one.
std::vector<std::string> interpreter_words(std::string_view head) {
  const auto trim = [](std::string_view text) {
    text.remove_prefix(std::min(text.find_first_not_of(" \t"), text.size()));
    return text.substr(0, text.find_last_not_of(" \t") + 1);
  };
  const std::string_view line = trim(head.substr(0, head.find('\n')).substr(2));
  require(!line.empty(), ENOEXEC);
  const size_t gap = line.find_first_of(" \t");
  if (gap == line.npos) return {std::string(line)};
  return {std::string(line.substr(0, gap)), std::string(trim(line.substr(gap)))};
}

template <class T>
T read_elf_part(const RealFd& file, uint64_t offset) {
  require(offset <= INT32_MAX, ENOEXEC);
  const std::string bytes = file.read(offset, sizeof(T));
  require(bytes.size() == sizeof(T), ENOEXEC);
  T part;
  std::memcpy(&part, bytes.data(), sizeof part);
  return part;
}

// Also counts the dynamic loader, which Linux reads by itself, as an input.
void check_elf(Kernel& kernel, const RealFd& file) {
  const auto header = read_elf_part<Elf64_Ehdr>(file, 0);
  require(std::memcmp(header.e_ident, ELFMAG, SELFMAG) == 0, ENOEXEC);
  if (header.e_ident[EI_CLASS] != ELFCLASS64 || header.e_machine != EM_X86_64) {
    kernel.lack("programs for other processors than x86-64", ENOEXEC);
  }
  for (size_t i = 0; i < header.e_phnum; ++i) {
    const auto segment = read_elf_part<Elf64_Phdr>(file, header.e_phoff + i * sizeof(Elf64_Phdr));
    if (segment.p_type != PT_INTERP) continue;
    const std::string path = file.read(segment.p_offset, 256);
    const InodePtr loader = kernel.files.find(kernel.files.root(), path.c_str()).inode;
    if (loader && loader->is_regular()) kernel.files.content(*loader);
  }
}

// Returns the new auxiliary vector.
std::string correct_auxiliary_vector(Kernel& kernel, Thread& thread, uint64_t address) {
  Tracee& task = *thread.task;
  std::string all;
  for (;;) {
    auto entry = task.get<Elf64_auxv_t>(address + all.size());
    uint64_t& value = entry.a_un.a_val;
    switch (entry.a_type) {
      case AT_SYSINFO_EHDR: value = kRuntimeAddress; break;
      case AT_EXECFN: value = kProgramNameAddress; break;
      case AT_RANDOM: task.write(value, kernel.random_bytes(16)); break;
      case AT_ENTRY: thread.process->entry_address = value; break;
      case AT_SECURE: value = 0; break;
      case AT_UID:
      case AT_EUID:
      case AT_GID:
      case AT_EGID: value = kUserId; break;
      default: break;
    }
    all += bytes_of(entry);
    if (entry.a_type == AT_NULL) break;
  }
  task.write(address, all);
  return all;
}

}  // namespace

void execute(Kernel& kernel, Thread& thread, InodePtr file, const std::string& path,
             std::vector<std::string> arguments, const std::vector<std::string>& environment) {
  Process& process = *thread.process;
  if (arguments.empty()) arguments.emplace_back();
  std::shared_ptr<RealFd> content;
  std::string script = path;
  for (int depth = 0;; ++depth) {
    require(depth < 5, ELOOP);
    require(file->is_regular() && (file->mode & 0111) != 0, EACCES);
    content = kernel.files.content(*file);
    const std::string head = content->read(0, 255);
    if (!head.starts_with("#!")) break;
    const std::vector<std::string> words = interpreter_words(head);
    arguments[0] = std::exchange(script, words[0]);
    arguments.insert(arguments.begin(), words.begin(), words.end());
    file = kernel.files.existing(process.directory, script);
  }
  check_elf(kernel, *content);
  Tracee& task = *thread.task;
  kernel.note_mapping(content, file->name);
  kernel.note_mapping(kernel.clock_file);
  task.exec(*content, arguments, environment, *kernel.clock_file);
  process.code = std::make_shared<Code>();

  for (const auto& other : kernel.threads) {
    if (other->process == thread.process && other.get() != &thread) kernel.end_thread(*other);
  }
  task.write(kProgramNameAddress, path);
  process.stack_address = task.registers.rsp;
  process.auxiliary_vector = correct_auxiliary_vector(
      kernel, thread, task.registers.rsp + 8 * (arguments.size() + environment.size() + 3));
  process.program = file->path();
  process.arguments = std::move(arguments);
  process.environment = environment;
  process.memory_id = ++kernel.memory_count;
  process.has_shared_memory = false;
  process.aio_contexts.clear();
  std::erase_if(process.timers, [](const auto& entry) { return entry.first >= 0; });
  for (SignalAction& action : process.actions) action = {action.is_ignored(), 0, 0, 0};
  for (const auto& [number, descriptor] : std::map(process.descriptors)) {
    if (descriptor.closes_on_exec) process.close(number);
  }
  thread.tid = process.pid;
  thread.name = path.substr(path.rfind('/') + 1, 15);
  thread.signal_stack = {nullptr, SS_DISABLE, 0};
  thread.interrupted_vectors.clear();
  thread.clear_tid_address = thread.robust_list_address = 0;
}

}  // namespace tally::sim::os
