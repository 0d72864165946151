// Starts a program. Linux loads the ELF file; we resolve scripts, and correct what it is told.
#include <elf.h>

#include <climits>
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

// What Linux reads of a program.
struct ElfLayout {
  uint64_t loaded_bytes = 0;
  std::string loader_path{};  // "" for a static program
  Elf64_Phdr loader_segment{};
  uint64_t table_offset = 0;   // of all segments
  uint64_t loader_offset = 0;  // in that table
};

ElfLayout read_layout(Kernel& kernel, const RealFd& file) {
  const auto header = read_elf_part<Elf64_Ehdr>(file, 0);
  require(std::memcmp(header.e_ident, ELFMAG, SELFMAG) == 0, ENOEXEC);
  if (header.e_ident[EI_CLASS] != ELFCLASS64 || header.e_machine != EM_X86_64) {
    kernel.lack("programs for other processors than x86-64", ENOEXEC);
  }
  const uint64_t table_bytes = header.e_phnum * sizeof(Elf64_Phdr);
  ElfLayout layout{.loaded_bytes = header.e_phoff + table_bytes, .table_offset = header.e_phoff};
  for (uint64_t at = 0; at < table_bytes; at += sizeof(Elf64_Phdr)) {
    const auto segment = read_elf_part<Elf64_Phdr>(file, header.e_phoff + at);
    require(segment.p_offset >> 40 == 0 && segment.p_filesz >> 40 == 0, ENOEXEC);
    layout.loaded_bytes = std::max(layout.loaded_bytes, segment.p_offset + segment.p_filesz);
    if (segment.p_type != PT_INTERP || !layout.loader_path.empty()) continue;
    const std::string bytes = file.read(segment.p_offset, PATH_MAX);
    layout.loader_path = bytes.substr(0, bytes.find('\0'));
    layout.loader_segment = segment;
    layout.loader_offset = at;
  }
  return layout;
}

// Linux would take the loader from the real computer. It reads that name at the segment's offset in
// the file, and all others read it at its address. So this copy gets another offset.
std::shared_ptr<RealFd> copy_for_own_loader(const RealFd& program, const ElfLayout& layout,
                                            uint64_t size) {
  Elf64_Phdr segment = layout.loader_segment;
  segment.p_offset = size + -size % kPageBytes;
  segment.p_filesz = Tracee::kLoaderPath.size() + 1;
  auto copy = std::make_shared<RealFd>(program.copy_in_memory(segment.p_offset));
  copy->write(segment.p_offset, std::string(Tracee::kLoaderPath) + '\0');
  copy->write(layout.table_offset + layout.loader_offset, bytes_of(segment));
  return copy;
}

// All machines, and all forks of the simulator, share one copy of a real file.
const RealFd& shared_copy(const std::string& real_path, const RealFd& program,
                          const ElfLayout& layout) {
  static std::map<std::pair<std::string, uint64_t>, std::shared_ptr<RealFd>> all;
  struct stat facts {};
  must(fstat(program.get(), &facts), "look at a program");
  std::shared_ptr<RealFd>& copy = all[{real_path, hash_bytes(bytes_of(facts.st_ctim))}];
  if (!copy) copy = copy_for_own_loader(program, layout, layout.loaded_bytes);
  copied_programs()[copy->inode_number()] = real_path;
  return *copy;
}

// Versions of Linux give different entries, which would shift the stack. So this writes the
// `word_count` words before the vector again, with a vector of our own. Returns its entries.
std::map<uint64_t, uint64_t> replace_auxiliary_vector(Kernel& kernel, Thread& thread,
                                                      size_t word_count) {
  Tracee& task = *thread.task;
  Process& process = *thread.process;
  const User& user = process.user;
  std::map<uint64_t, uint64_t> values = {{AT_SYSINFO_EHDR, kRuntimeAddress},
                                         {AT_EXECFN, kProgramNameAddress},
                                         {AT_SECURE, 0},
                                         {AT_UID, user.uid.real},
                                         {AT_EUID, user.uid.effective},
                                         {AT_GID, user.gid.real},
                                         {AT_EGID, user.gid.effective},
                                         {AT_HWCAP, cpuid_answer(1, 0)[3]},
                                         {AT_HWCAP2, 0},
                                         {AT_MINSIGSTKSZ, 3632}};
  const std::string words = task.read(task.registers.rsp, 8 * word_count);
  for (uint64_t at = task.registers.rsp + words.size();; at += sizeof(Elf64_auxv_t)) {
    const auto entry = task.get<Elf64_auxv_t>(at);
    if (entry.a_type == AT_NULL) break;
    if (entry.a_type <= AT_RANDOM) values.try_emplace(entry.a_type, entry.a_un.a_val);
  }
  process.auxiliary_vector.clear();
  for (const auto& [type, value] : values)
    process.auxiliary_vector += bytes_of(std::array{type, value});
  process.auxiliary_vector.append(sizeof(Elf64_auxv_t), '\0');
  const std::string table = words + process.auxiliary_vector;
  const uint64_t end = values[AT_RANDOM];
  task.write(task.registers.rsp,
             std::string(end - task.registers.rsp, '\0') + kernel.random_bytes(16));
  process.stack_address = task.registers.rsp = (end - table.size()) & ~uint64_t{15};
  task.write(process.stack_address, table);
  return values;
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
    file = kernel.files.existing(process.directory, kernel.interpreter = script);
  }
  const ElfLayout layout = read_layout(kernel, *content);
  std::shared_ptr<RealFd> loader;
  if (!layout.loader_path.empty()) {
    // Without an image, this only counts the loader as an input.
    const bool is_own = kernel.files.image() != nullptr;
    const InodePtr found =
        kernel.files.find(kernel.files.root(), kernel.interpreter = layout.loader_path).inode;
    if (found && found->is_regular()) loader = kernel.files.content(*found);
    require(loader || !is_own, ENOENT);
    if (is_own) kernel.note_mapping(loader, found->name);
    if (!is_own) loader.reset();
  }
  if (loader && content->is_in_memory())
    content = copy_for_own_loader(*content, layout, file->size);
  Tracee& task = *thread.task;
  kernel.note_mapping(content, file->name);
  kernel.note_mapping(kernel.clock_file);
  task.exec(loader && !content->is_in_memory() ? shared_copy(file->real_path, *content, layout)
                                               : *content,
            loader.get(), arguments, environment, *kernel.clock_file);
  process.code = std::make_shared<Code>();

  for (const auto& other : kernel.threads) {
    if (other->process == thread.process && other.get() != &thread) kernel.end_thread(*other);
  }
  task.write(kProgramNameAddress, path);
  process.user.keeps_capabilities = false;
  for (Ids* ids : {&process.user.uid, &process.user.gid}) ids->saved = ids->effective;
  auto values = replace_auxiliary_vector(kernel, thread, arguments.size() + environment.size() + 3);
  process.entry_address = values[AT_ENTRY];
  if (loader) {  // gdb compares the table in memory with that of the original
    const uint64_t at = values[AT_PHDR] + layout.loader_offset;
    task.poke(at + offsetof(Elf64_Phdr, p_offset), layout.loader_segment.p_offset);
    task.poke(at + offsetof(Elf64_Phdr, p_filesz), layout.loader_segment.p_filesz);
  }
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
